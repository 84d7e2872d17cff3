package vip_test

import (
	"context"
	"fmt"
	"log"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// This example takes over one address and releases it again. It uses the fakes of package viptest
// and needs no privileges. A real program uses OpenHost, NewAnnouncer and guard.Open instead, and
// the default clock.
func Example() {
	start := time.Now()
	now := func() time.Duration { return time.Since(start) }
	host := viptest.NewHost(nil, "eth0")
	guard := &viptest.Guard{}

	keeper := vip.NewKeeper(vip.KeeperConfig{
		Host: host, Announcer: &viptest.Announcer{}, Guard: guard, Now: now,
	})
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- keeper.Run(ctx) }()

	gate := vip.NewGate(guard, 0, now)
	holding := keeper.Hold(gate)

	// Take over: open the gate, give it the lease's expiry, and ask for the address.
	const term = 1
	gate.Open(term)
	gate.Renew(term, now()+time.Hour)
	holding.Set(vip.Wanted{Own: true, Term: term, Addresses: []vip.Address{
		{Prefix: netip.MustParsePrefix("192.0.2.10/24"), Link: "eth0"},
	}})
	for {
		changed := holding.Changed() // before Status, so that no change is missed
		if s := holding.Status(); len(s.Addresses) == 1 && s.Addresses[0].Up() {
			break
		}
		<-changed
	}
	fmt.Println("owner:", host.Has("eth0"))

	// Release: shut the gate first, which silences the address, and then remove it.
	gate.Shut()
	if err := holding.Release(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println("released:", host.Has("eth0"))

	stop()
	if err := <-done; err != nil {
		log.Fatal(err)
	}
	// Output:
	// owner: [192.0.2.10/24]
	// released: []
}
