package tiebreak_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestPeerThatHearsNoProbeIsExplained(t *testing.T) {
	for name, c := range map[string]struct{ peer, cause, fix string }{
		"another subnet":  {"198.51.100.2", "the peer 198.51.100.2 is behind a router", "to fail over as keepalived does"},
		"the same subnet": {"192.0.2.2", "IP protocol 112 does not pass", "fix that"},
	} {
		t.Run(name, func(t *testing.T) {
			dt.Run(t, func(t *testing.T, w *dt.World) {
				owner, peer := w.Add(dt.File(150)), w.Add(dt.File(100))
				peer.Renumber(netip.MustParseAddr(c.peer))
				w.LAN.Set(dt.LANFaults{Split: true})
				owner.Init()
				owner.Start()
				w.AwaitVoters(owner)
				testutil.Must(t, peer.Join(owner, dt.JoinOptions{}))
				peer.Start()
				time.Sleep(20 * time.Second)
				for _, m := range w.Machines {
					got := m.Status().Tiebreak.Problems
					if len(got) == 0 || !strings.Contains(got[0].What, c.cause) || !strings.HasPrefix(got[0].Fix.String(), c.fix) {
						t.Errorf("%v has the problems %+v; want %q with the hint %q", m, got, c.cause, c.fix)
					}
				}
				if _, err := set(owner, "lan"); err == nil || !strings.Contains(err.Error(), c.cause) || !strings.Contains(api.HintOf(err), c.fix) {
					t.Errorf("tiebreak set lan = %v with the hint %q; want %q and %q", err, api.HintOf(err), c.cause, c.fix)
				}
			})
		})
	}
}
