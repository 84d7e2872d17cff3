package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// TestLeaseSurvivesLossOnUDPOrTCP: either UDP or TCP keeps the lease, also under heavy loss. The pair has no
// tie-breaker, so the owner depends on its peer's replies.
func TestLeaseSurvivesLossOnUDPOrTCP(t *testing.T) {
	p := newPair(t, pairSetup{})
	p.addToRaft(p.a, "tiebreak off\n dscp 46")
	p.addToRaft(p.b, "tiebreak off")
	must(t, p.Begin(bounded(t, time.Minute)))
	p.serves(p.a)
	uses := func(path string) { p.heartbeatsUse(path, p.b) }
	uses("udp")

	// Packets pass only with the sender's DSCP and priority.
	for n, dscp := range map[*Node]string{p.a: "46", p.b: "48"} {
		exec1(t, n.Host, "nft", "table inet marked { chain out { type filter hook output priority 0; "+
			"ip dscp "+dscp+" meta priority 0:7 accept; udp dport 7355 drop; udp sport 7355 drop; tcp dport 7355 tcp flags & psh == psh drop; }; }")
	}
	var heal func()
	p.undisturbed(p.a, func() { heal = block(t, p.a, "udp sport 7355 drop") })
	uses("tcp")
	if out := run(t, p.a, "status"); !strings.Contains(out, "Heartbeats to "+p.b.Name+" use TCP") {
		t.Errorf("status printed:\n%s", out)
	}
	heal()
	uses("udp")

	p.undisturbed(p.a, func() {
		block(t, p.a, "th sport 7355 numgen random mod 100 < 40 drop")
		block(t, p.b, "tcp dport 7355 drop", "udp dport 7355 numgen random mod 100 < 40 drop")
	})
}

// TestFaultyOwnerWithoutTCPLosesItsLease: an owner that cannot hand over must not hold its voters by datagrams.
func TestFaultyOwnerWithoutTCPLosesItsLease(t *testing.T) {
	p := newPair(t, pairSetup{spare: 1})
	p.Nodes = append(p.Nodes, p.spare...)
	fault := filepath.Join(t.TempDir(), "fault")
	must(t, os.WriteFile(fault, []byte("0"), 0o644))
	conf := string(get[[]byte](t)(os.ReadFile(p.a.Config)))
	conf = "track_file f {\n file " + fault + "\n weight 0\n}\n" + strings.Replace(conf, "virtual_ipaddress", "track_file {\n f\n}\n virtual_ipaddress", 1)
	must(t, os.WriteFile(p.a.Config, []byte(conf), 0o644))
	must(t, p.Begin(bounded(t, time.Minute)))
	p.serves(p.a)
	for _, n := range p.Nodes {
		p.await(n, "three voters", func(st api.Status) bool { return st.Cluster.Voters == 3 && st.Tiebreak == nil })
	}
	p.heartbeatsUse("udp", p.b)

	p.undisturbed(p.a, func() { block(t, p.a, "tcp dport 7355 drop", "tcp sport 7355 drop") })
	must(t, os.WriteFile(fault, []byte("1"), 0o644))
	p.serves(p.b)
}

func (p *testPair) heartbeatsUse(path string, to *Node) {
	p.t.Helper()
	p.await(p.a, "heartbeats by "+path, func(st api.Status) bool {
		return slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.Name == to.Name && n.HeartbeatPath == path })
	})
}
