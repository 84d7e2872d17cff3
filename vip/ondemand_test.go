package vip_test

import (
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// virtual returns addresses on a link that is up on demand, over eth0.
func virtual(own bool, term uint64, addrs ...string) vip.Wanted {
	w := vip.Wanted{Own: own, Term: term, Schedule: quick}
	for _, a := range addrs {
		w.Addresses = append(w.Addresses, vip.Address{Prefix: netip.MustParsePrefix(a), Link: "vrrp.1", Base: "eth0", OnDemand: true})
	}
	return w
}

func newVirtualBench(t *testing.T) *bench {
	b := newBench(t, nil)
	b.host.AddLink("vrrp.1")
	b.host.ChangeLink("vrrp.1", func(l *vip.Link) { l.Up, l.Running = false, false })
	synctest.Wait()
	return b
}

// A link with a virtual MAC is up from before the first address until the last has gone,
// and the machine's address on the interface beneath counts as on it.
func TestVMACLinkIsUpOnlyWhileItHasAddresses(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newVirtualBench(t)
		b.h.Set(virtual(true, 1, "10.0.0.5/24", "fd00::5/64"))
		synctest.Wait()
		b.expectTrace() // no lease yet
		b.gate.Open(1)
		b.gate.Renew(1, b.now()+time.Hour)
		synctest.Wait()
		b.expectTrace("arm 10.0.0.5,fd00::5", "up vrrp.1", "add 10.0.0.5/24 vrrp.1", "announce 10.0.0.5 vrrp.1",
			"add fd00::5/64 vrrp.1", "announce fd00::5 vrrp.1")
		b.h.Set(virtual(true, 1, "10.0.0.5/24"))
		synctest.Wait()
		b.expectTrace("delete fd00::5/64 vrrp.1", "disarm fd00::5")
		b.gate.Shut()
		b.h.Set(virtual(false, 1, "10.0.0.5/24"))
		synctest.Wait()
		b.expectTrace("delete 10.0.0.5/24 vrrp.1", "disarm 10.0.0.5", "down vrrp.1")
		b.gate.Open(2)
		b.gate.Renew(2, b.now()+time.Hour)
		b.h.Set(virtual(true, 2, "10.0.0.5/24"))
		synctest.Wait()
		b.expectTrace("arm 10.0.0.5", "up vrrp.1", "add 10.0.0.5/24 vrrp.1", "announce 10.0.0.5 vrrp.1")
	})
}

// Who owns has the link on, whoever switches it off, and whatever refuses it at first.
func TestOwnerKeepsItsVMACLinkUp(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newVirtualBench(t)
		busy := errors.New("another interface has this address")
		b.host.Fail(func(op string, _ int, _ netip.Prefix) error {
			if op == "up" {
				return busy
			}
			return nil
		})
		b.gate.Open(1)
		b.gate.Renew(1, b.now()+time.Hour)
		b.h.Set(virtual(true, 1, "10.0.0.5/24"))
		time.Sleep(time.Second)
		if st := b.expectState("10.0.0.5", vip.StateFailed); !errors.Is(st.Err, busy) {
			t.Errorf("error %v, want %v", st.Err, busy)
		}
		b.host.Fail(nil)
		time.Sleep(2 * time.Second)
		b.expectState("10.0.0.5", vip.StatePresent)
		b.trace.Take()
		b.host.ChangeLink("vrrp.1", func(l *vip.Link) { l.Up, l.Running = false, false })
		time.Sleep(2 * time.Second)
		if b.trace.Count("up vrrp.1") != 1 {
			t.Errorf("not switched on again once: %q", b.trace.Take())
		}
	})
}
