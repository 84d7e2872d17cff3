package tiebreak_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/testutil/oldcluster"
)

// stopAtLevel stops all machines, whose data then is that of a cluster at an older level.
func stopAtLevel(t *testing.T, w *dt.World, level int) {
	t.Helper()
	for _, m := range w.Machines {
		if m.Running() {
			m.Kill()
		}
	}
	for _, m := range w.Machines {
		if err := oldcluster.SetLevel(m.Dir, level); err != nil {
			t.Fatal(err)
		}
	}
}

func wantLevel(t *testing.T, m *dt.Machine, want int) {
	t.Helper()
	if got := m.Node().State().FeatureLevel(); got != want {
		t.Fatalf("%v is at level %d, want %d", m, got, want)
	}
}

func TestRaiseKeepsWhatAnUndecidedPairWouldChoose(t *testing.T) {
	addressPair := func(priority int) string {
		return "cloud openstack {\n driver openstack\n}\n" + dt.File(priority, "announce cloud openstack allowed_address_pair")
	}
	for name, tt := range map[string]struct {
		file  func(int) string
		level int
		want  state.TiebreakMode
	}{
		"lan was refused":      {addressPair, 9, state.TiebreakOwner},
		"lan was accepted":     {addressPair, 10, state.TiebreakLAN},
		"only ARP at that age": {func(priority int) string { return dt.File(priority) }, 9, state.TiebreakLAN},
	} {
		t.Run(name, func(t *testing.T) {
			dt.Run(t, func(t *testing.T, w *dt.World) {
				w.LAN.Set(dt.LANFaults{GatewayOff: true}) // the test of the LAN fails, so the pair stays undecided
				all := w.Start(tt.file(150), tt.file(100))
				if got := all[0].Node().State().Tiebreak.Mode; got != state.TiebreakAuto {
					t.Fatalf("the pair has already chosen %s", got)
				}
				all[1].Stop()
				time.Sleep(5 * time.Second)
				stopAtLevel(t, w, tt.level)
				w.LAN.Set(dt.LANFaults{})
				// The owner's attempts to choose fail and back off, so the peer reports long before the next one.
				all[0].Start()
				w.AwaitOwner(dt.VIP, all[0])
				time.Sleep(40 * time.Second)
				all[1].Start()
				time.Sleep(2 * time.Minute)
				wantLevel(t, all[0], state.BaseLevel)
				if got := all[0].Node().State().Tiebreak.Mode; got != tt.want {
					t.Errorf("the pair has %s, want %s", got, tt.want)
				}
			})
		})
	}
}

func TestOlderPairServesUnderAStandIn(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.awaitSetting("lan")
		stopAtLevel(p.t, p.World, 8)
		p.standby.Start()
		p.AwaitOwner(dt.VIP, p.standby)
		time.Sleep(10 * time.Second)
		if p.Owner(dt.VIP) != p.standby || p.standby.Node().State().FeatureLevel() >= state.BaseLevel {
			p.t.Fatalf("%v owns at level %d", p.Owner(dt.VIP), p.standby.Node().State().FeatureLevel())
		}

		p.owner.Start()
		time.Sleep(30 * time.Second)
		wantLevel(p.t, p.owner, state.BaseLevel)
		p.awaitSetting("lan")
		p.AwaitOwner(dt.VIP, p.owner)
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestOlderClusterServesWhileANodeIsDown(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(dt.File(150), dt.File(120), dt.File(100))
		stopAtLevel(t, w, 11)
		all[0].Start()
		all[1].Start()
		w.AwaitOwner(dt.VIP, all[0])
		time.Sleep(10 * time.Second)

		dt.Must[api.Done](all[0], api.PathDrain, api.DrainRequest{Node: "n1", Drained: true})
		w.AwaitOwner(dt.VIP, all[1])
		w.Await(dt.Patience, func() error {
			if moves := all[0].Node().State().Moves; moves[len(moves)-1].To != "n2" {
				return fmt.Errorf("the history lacks the move: %+v", moves)
			}
			return nil
		})
		dt.Must[api.SetResult](all[1], api.PathSet, api.SetRequest{Set: state.SetCommand{NoKnock: new(true)}, Force: true})
		if _, err := all[1].Reload(strings.Replace(dt.File(120), "virtual_ipaddress {", "virtual_ipaddress {\n192.0.2.77/24\n", 1)); err != nil {
			t.Fatal(err)
		}
		if got := all[1].Node().State().VirtualAddresses(); len(got) != 2 {
			t.Errorf("after the reload the cluster has %v", got)
		}
		wantLevel(t, all[1], 11)

		all[2].Start()
		time.Sleep(10 * time.Second)
		wantLevel(t, all[2], state.BaseLevel)
	})
}
