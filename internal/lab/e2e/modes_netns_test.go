package e2e

import (
	"os"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

// edit replaces text in a node's file.
func (p *testPair) edit(n *Node, from, to string) {
	old := get[[]byte](p.t)(os.ReadFile(n.Config))
	must(p.t, os.WriteFile(n.Config, []byte(strings.Replace(string(old), from, to, 1)), 0o600))
}

// reloads runs a reload that must succeed and print a text.
func (p *testPair) reloads(n *Node, text string, args ...string) {
	p.t.Helper()
	if out := run(p.t, n, append([]string{"reload"}, args...)...); !strings.Contains(out, text) {
		p.t.Fatalf("reload %v on %s does not say %q:\n%s", args, n.Name, text, out)
	}
}

// TestEveryChangeOfVRRPMode walks through all six changes, on the standby first where that is harmless.
func TestEveryChangeOfVRRPMode(t *testing.T) {
	p := newPair(t, pairSetup{instance: "vrrp off\n version 3\n advert_int 0.7", unjudged: true})
	p.form("owner")
	from := "off"
	for _, to := range []string{"only", "off", "hybrid", "only", "hybrid", "off"} {
		t.Logf("from %s to %s", from, to)
		p.edit(p.b, "vrrp "+from, "vrrp "+to)
		if to == "only" {
			p.reloads(p.b, "pending: ")
		}
		p.edit(p.a, "vrrp "+from, "vrrp "+to)
		if _, err := p.a.Must(t.Context(), "reload"); err != nil {
			if from != "only" || to != "off" || !strings.Contains(err.Error(), "--force") {
				t.Fatal(err)
			}
			p.reloads(p.a, "cluster: ", "--force") // the VRRP master answers for the address
		}
		run(t, p.b, "reload")
		for _, n := range p.Nodes {
			p.await(n, "vrrp "+to, func(st api.Status) bool {
				if len(st.Config.Drift)+len(st.Config.Pending) > 0 || to != "only" && !servedBy(st, p.a) {
					return false
				}
				if to == "off" {
					return len(st.VRRP) == 0
				}
				return len(st.VRRP) == 1 && st.VRRP[0].Mode == to && st.VRRP[0].State != "fault" && st.VRRP[0].Up == (n == p.a)
			})
		}
		p.serves(p.a)
		from = to
	}
}

// TestHybridPairOnLAN: a pair that still speaks VRRP survives the loss of its owner.
func TestHybridPairOnLAN(t *testing.T) {
	p := newPair(t, pairSetup{instance: "vrrp hybrid", gateway: true})
	p.form("lan")
	must(t, p.a.Kill())
	p.serves(p.b)
	must(t, p.a.Start())
	p.settled("lan", p.a)
}
