package twocards

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// keepalivedWaits is how long keepalived's backup listens after its carrier has returned, with priority 130.
const keepalivedWaits = 3490 * time.Millisecond

// switchedLayouts have the heartbeats on the clients' switch or on the second card, with an interface that is tracked or not.
func switchedLayouts() (all []layout) {
	for _, third := range testutil.Sample(defaultPair, witness, thirdNode, register) {
		for _, advertised := range bothCards {
			for _, quickStart := range []bool{true, false} {
				all = append(all, layout{third: third, via: advertised, advertised: advertised, backends: back, quickStart: quickStart})
			}
		}
	}
	return all
}

// dropPorts takes the clients' LAN from the owner, and some time later from the other nodes.
func (s *site) dropPorts(apart time.Duration) (repairOwner, repairOthers func()) {
	repairOwner = s.fail(s.owner, front, cable)
	time.Sleep(apart)
	repairs := []func(){s.fail(s.standby, front, cable)}
	if s.third == thirdNode {
		repairs = append(repairs, s.fail(s.voter, front, cable))
	}
	time.Sleep(switchBoots)
	return repairOwner, func() {
		for _, repair := range repairs {
			repair()
		}
	}
}

func hasAnswered(m *dt.Machine) bool {
	return slices.ContainsFunc(m.Events(), func(event string) bool { return strings.HasPrefix(event, "answers ") })
}

// A move would end the connections that have outlasted the restart.
func TestRestartOfTheSwitchMovesNothing(t *testing.T) {
	for _, l := range switchedLayouts() {
		for _, ahead := range testutil.Sample(500*time.Millisecond, 0, 2*time.Second) {
			t.Run(fmt.Sprint(l, ",standby ahead by ", ahead), func(t *testing.T) {
				run(t, l, func(t *testing.T, s *site) {
					s.standby.Events()
					repairOwner, repairOthers := s.dropPorts(20 * time.Millisecond)
					repairOthers()
					time.Sleep(ahead)
					repairOwner()
					if lost := s.unserved(10*time.Second, nil); lost > time.Second || s.Owner(dt.VIP) != s.owner {
						t.Errorf("%v answers after a gap of %v, want %v within a second", s.Owner(dt.VIP), lost, s.owner)
					}
					if hasAnswered(s.standby) {
						t.Errorf("%v has answered in between", s.standby)
					}
				})
			})
		}
	}
}

func TestOwnerThatDiesWithTheSwitchIsReplacedAsSoonAsUnderKeepalived(t *testing.T) {
	for _, l := range switchedLayouts() {
		t.Run(l.String(), func(t *testing.T) {
			run(t, l, func(t *testing.T, s *site) {
				_, repairOthers := s.dropPorts(0)
				s.owner.PowerOff()
				repairOthers()
				lost := s.unserved(10*time.Second, s.owner)
				t.Logf("unserved for %v", lost)
				if lost > keepalivedWaits {
					t.Errorf("clients waited for %v, want at most %v", lost, keepalivedWaits)
				}
			})
		})
	}
}

func TestStandbyThatWasRepluggedReplacesAnOwnerAtOnce(t *testing.T) {
	for _, l := range switchedLayouts() {
		t.Run(l.String(), func(t *testing.T) {
			run(t, l, func(t *testing.T, s *site) {
				repair := s.fail(s.standby, front, cable)
				time.Sleep(5 * time.Second)
				repair()
				time.Sleep(1500 * time.Millisecond)
				if l.third == thirdNode {
					dt.Must[api.Done](s.owner, api.PathDrain, api.DrainRequest{Node: s.voter.Name, Drained: true})
				}
				s.fail(s.owner, front, cable)
				lost := s.unserved(5*time.Second, s.owner)
				t.Logf("unserved for %v", lost)
				if lost > 3*dt.Heartbeat {
					t.Errorf("the owner's cable cost %v, want at most %v", lost, 3*dt.Heartbeat)
				}
			})
		})
	}
}
