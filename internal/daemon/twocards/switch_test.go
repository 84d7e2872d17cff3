package twocards

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A switch that restarts takes the carrier from all cards on its LAN. Under systemd-networkd, their addresses go too.
const switchRestart, switchRestartWithAddresses failure = "switch", "switch+addresses"

const switchBoots = 16 * time.Second

func (how failure) hitsAllNodes() bool {
	return how == switchRestart || how == switchRestartWithAddresses
}

// restartSwitch takes a LAN away from all machines for a while, and returns for how long no node answered meanwhile.
func (s *site) restartSwitch(c card, how failure) (lost time.Duration) {
	for _, m := range s.Machines {
		if m == s.voter && s.third == witness { // it has one card, which the cuts of the others cover
			continue
		}
		repair := s.fail(m, c, cable)
		defer repair()
		if how == switchRestartWithAddresses {
			configure := unconfigure(m, c)
			defer configure()
		}
	}
	return s.unserved(switchBoots, nil)
}

// unconfigure takes a machine's own address from a card.
func unconfigure(m *dt.Machine, c card) (configure func()) {
	prefix := netip.PrefixFrom(c.of(m), 24).String()
	m.Host().Unconfigure(c.link(), prefix)
	return func() { m.Host().Configure(c.link(), prefix) }
}

// trySwitchRestart reports whether clients were served whenever they and the backends had their switches.
func trySwitchRestart(t *testing.T, s *site, c cell) (served bool) {
	lost := s.restartSwitch(c.card, c.how)
	afterwards := s.unserved(servedWithin, nil)
	t.Logf("unserved for %v during the restart, and for %v after it", lost, afterwards)
	if !s.serves(nil) || afterwards > servedWithin/2 {
		t.Errorf("clients were not served for %v after the switch had returned", afterwards)
	}
	isNeeded := c.card == front || c.card == c.backends
	return isNeeded || lost < time.Second
}

// The owner's entry for its release can be lost, because the switch also carries the way to its peer.
func TestHistoryHasTheWholeRestartOfTheClientsSwitch(t *testing.T) {
	for _, advertised := range bothCards {
		for _, how := range []failure{cable, lateCarrier} {
			t.Run(fmt.Sprint(advertised, ",", how), func(t *testing.T) {
				run(t, layout{third: defaultPair, via: front, advertised: advertised, backends: back}, func(t *testing.T, s *site) {
					s.tellOtherAddresses(back)
					before := len(s.standby.Node().State().Moves)
					repairOwner, repairStandby := s.fail(s.owner, front, how), s.fail(s.standby, front, how)
					began := time.Now()
					time.Sleep(switchBoots)
					repairStandby()
					s.AwaitOwner(dt.VIP, s.standby)
					unserved := time.Since(began) // the standby has also waited for the previous owner
					repairOwner()
					time.Sleep(10 * time.Second)
					moves := s.standby.Node().State().Moves[before:]
					var stated time.Duration
					for _, m := range moves {
						stated += m.Gap + cause.Parse(m.Reason).Delays[cause.Failing]
					}
					if (stated - unserved).Abs() > 2*time.Second {
						t.Errorf("clients were not served for %v, and history states %v: %+v", unserved, stated, moves)
					}
				})
			})
		}
	}
}

// A network manager adds a node's own address only after the carrier. A move in between would end the connections that have waited.
func TestOwnerAwaitsItsOwnAddressAfterARestartOfTheSwitch(t *testing.T) {
	type lateAddress struct {
		after time.Duration
		moves bool
	}
	pairBehind := layout{third: defaultPair, via: front, advertised: back, backends: back, quickStart: true}
	for _, l := range testutil.Sample(pairBehind, allBehind, witnessBehind) {
		l.backends = back
		for _, late := range []lateAddress{{20 * time.Millisecond, false}, {2 * time.Second, false}, {5 * time.Second, true}} {
			t.Run(fmt.Sprint(l, ",", late.after), func(t *testing.T) {
				run(t, l, func(t *testing.T, s *site) {
					s.tellOtherAddresses(back)
					before := s.owner.Node().Group(state.DefaultGroup).Position().Term
					repairStandby, configureStandby := s.fail(s.standby, front, cable), unconfigure(s.standby, front)
					time.Sleep(time.Second) // an owner that notices first assumes that its cable is lost
					repairOwner, configureOwner := s.fail(s.owner, front, cable), unconfigure(s.owner, front)
					time.Sleep(switchBoots)
					repairOwner()
					time.Sleep(time.Millisecond)
					configureStandby()
					repairStandby()
					time.Sleep(late.after)
					configureOwner()
					time.Sleep(5 * time.Second)
					want := s.owner
					if late.moves {
						want = s.standby
					}
					if got := s.Owner(dt.VIP); got != want {
						t.Errorf("%v answers, want %v", got, want)
					}
					if after := s.owner.Node().Group(state.DefaultGroup).Position().Term; !late.moves && after != before {
						t.Errorf("the term has risen from %d to %d, want no election", before, after)
					}
				})
			})
		}
	}
}
