package twocards

import (
	"net/netip"
	"testing"
	"time"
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
			prefix := netip.PrefixFrom(c.of(m), 24).String()
			m.Host().Unconfigure(c.link(), prefix)
			defer m.Host().Configure(c.link(), prefix)
		}
	}
	return s.unserved(switchBoots, nil)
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
