//go:build nightly

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// restartClientsSwitch takes the addresses away with the carrier, as systemd-networkd does.
func (s *cardSite) restartClientsSwitch() {
	all := []*Node{s.a, s.b, s.third}
	for _, n := range all {
		must(s.t, s.Lab.LinkDown(n.Host, netlab.Front))
	}
	for _, n := range all {
		exec1(s.t, n.Host, "ip", "address", "flush", "dev", "eth0", "scope", "global")
	}
	time.Sleep(6 * time.Second)
	for _, n := range all { // the owner first, so that its peer is never better
		must(s.t, s.Lab.LinkUp(n.Host, netlab.Front))
		exec1(s.t, n.Host, "ip", "address", "add", n.Host.Addr4(netlab.Front).String()+"/24", "dev", "eth0")
		s.routeVia(n, s.Lab.Client(0))
	}
}

// A move would reset the connections that have waited for the switch.
func TestCardsRestartOfTheClientsSwitchMovesNothing(t *testing.T) {
	for round := range 5 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
			s.addWitness(netlab.Peer)
			time.Sleep(2*time.Second + time.Duration(round)*200*time.Millisecond) // the daemons' loops have a period of a second
			before := status(t, s.a).Groups[0].Term
			s.restartClientsSwitch()
			time.Sleep(3 * time.Second)
			s.costs("the time after the restart", 500*time.Millisecond, func() {})
			if after := status(t, s.a).Groups[0].Term; after != before {
				t.Errorf("the restart has raised the term from %d to %d, want no election", before, after)
			}
		})
	}
}

func TestCardsNewOwnersHookRaisesTheLink(t *testing.T) {
	s := newCardSite(t, netlab.Peer, pairSetup{unjudged: true})
	s.addWitness(netlab.Peer)
	hook := func(name, command string) string {
		path := get[string](t)(s.b.WriteFile(name, "#!/bin/sh\n"+command+"\n"))
		exec1(t, s.b.Host, "chmod", "755", path)
		return fmt.Sprintln(name, path)
	}
	hooks := hook("notify_master", "sleep 3; ip link set eth0 up") + hook("notify_backup", "ip link set eth0 down")
	get[string](t)(s.b.WriteFile("raftvip.conf", "raft {\n}\nvrrp_instance default {\n"+hooks+"}\n"))
	run(t, s.b, "reload")
	exec1(t, s.b.Host, "ip", "link", "set", "eth0", "down")
	time.Sleep(2 * time.Second)
	s.costs("the owner's death", 6*time.Second, func() {
		must(t, s.Lab.LinkDown(s.a.Host))
	})
	s.costs("a short drop of that link", 3*time.Second, func() {
		must(t, s.Lab.LinkDown(s.b.Host, netlab.Front))
		time.Sleep(time.Second)
		must(t, s.Lab.LinkUp(s.b.Host, netlab.Front))
	})
}

func TestCardsFlappingCableFailsOver(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	s.addWitness(netlab.Peer)
	const interval, flaps, most = 50 * time.Millisecond, 8, 6 * time.Second
	began := time.Now()
	r := get[Requests](t)(RequestDuring(s.Lab.Client(0), vip4, interval, func() error {
		for range flaps {
			must(t, s.Lab.LinkDown(s.a.Host, netlab.Front))
			time.Sleep(2 * time.Second)
			must(t, s.Lab.LinkUp(s.a.Host, netlab.Front))
			time.Sleep(time.Second)
		}
		return nil
	}))
	within(t, "the flapping", time.Since(began)-time.Duration(r.Succeeded)*interval, most, 0)
	if owner := get[*netlab.Host](t)(s.Lab.Owner(vip4)); owner != s.b.Host {
		t.Errorf("%s answers, want the standby", owner.Name())
	}
}
