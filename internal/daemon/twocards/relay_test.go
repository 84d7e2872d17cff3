package twocards

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var (
	oneLAN        = layout{third: witness, via: front, advertised: front, backends: front, quickStart: true}
	witnessBehind = layout{third: witness, via: back, advertised: front, backends: front, quickStart: true}
	allBehind     = layout{third: witness, via: back, advertised: back, backends: front, quickStart: true}
)

func (s *site) term() uint64 { return s.voter.Node().Group(state.DefaultGroup).Position().Term }

func TestHandOverThroughTheWitnessDoesNoHarm(t *testing.T) {
	const outage = 25 * time.Second
	bothCables := func(s *site) {
		s.fail(s.owner, front, cable)
		repair := s.fail(s.standby, front, cable)
		time.Sleep(outage)
		repair()
	}
	cableWithDeadStandby := func(s *site) {
		s.standby.PowerOff()
		time.Sleep(3 * time.Second)
		repair := s.fail(s.owner, front, cable)
		time.Sleep(outage)
		repair()
	}
	type scenario struct {
		name string
		layout
		elections uint64
		happen    func(*site)
	}
	scenarios := []scenario{
		{"the standby is dead, and the witness reaches an owner without its cable", allBehind, 2, cableWithDeadStandby},
		{"the standby is dead, and the witness cannot call the owner", witnessBehind, 0, cableWithDeadStandby},
		{"both cables are out, and the standby's returns", witnessBehind, 2, bothCables},
		{"the same while the nodes are apart", allBehind, 2, func(s *site) { s.owner.CutFrom(s.standby); bothCables(s) }},
		{"the standby is dead, and the check fails", oneLAN, 0, func(s *site) {
			s.standby.PowerOff()
			s.owner.Units.Respond(errBackend)
			time.Sleep(outage)
		}},
		{"the standby is dead, and the gateway is silent", oneLAN, 0, func(s *site) {
			s.standby.PowerOff()
			s.LAN.Set(dt.LANFaults{GatewayOff: true})
			time.Sleep(outage)
		}},
		{"the owner of a second group loses its cable", layout{third: witness, via: back, advertised: front, backends: front, twoGroups: true}, 0,
			func(s *site) { s.fail(s.standby, front, cable) }},
	}
	for _, c := range testutil.Sample(scenarios...) {
		t.Run(c.name, func(t *testing.T) {
			run(t, c.layout, func(t *testing.T, s *site) {
				before := s.term()
				c.happen(s)
				time.Sleep(4 * time.Second)
				for _, addr := range s.vips {
					if owner := s.Owner(addr); owner == nil || s.frameFaults[owner] {
						t.Errorf("%v answers for %v, so clients are not served", owner, addr)
					}
				}
				if elections := s.term() - before; elections > c.elections {
					t.Errorf("%d elections, want at most %d", elections, c.elections)
				}
				if warnings := s.failedHandOvers.Load(); warnings > 1 {
					t.Errorf("the owner has warned %d times", warnings)
				}
			})
		})
	}
}

func TestHistoryNamesTheCableBehindARelay(t *testing.T) {
	run(t, witnessBehind, func(t *testing.T, s *site) {
		s.fail(s.owner, front, cable)
		s.AwaitOwner(dt.VIP, s.standby)
		time.Sleep(2 * time.Second)
		moves := s.standby.Node().State().Moves
		if last := moves[len(moves)-1]; !strings.Contains(last.Reason, dt.Link+" is down") {
			t.Errorf("the reason is %q", last.Reason)
		}
	})
}
