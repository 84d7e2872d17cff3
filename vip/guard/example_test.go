package guard_test

import (
	"fmt"
	"log"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/vip/guard"
)

// This example guards one address with a lease of 300 ms. It needs CAP_NET_ADMIN and CAP_BPF, and
// changes the network namespace, so "go test" only compiles it.
func Example() {
	g, err := guard.Open(guard.Options{Kind: guard.BPF})
	if err != nil {
		log.Fatal(err)
	}
	const group = 0
	addrs := []netip.Addr{netip.MustParseAddr("192.0.2.10")}

	// Arm first. The address can then be added to an interface, where it is silent.
	if err := g.Arm(group, addrs); err != nil {
		log.Fatal(err)
	}

	// Read the clock before asking for the lease, and set the deadline once it is granted.
	var asked unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &asked); err != nil {
		log.Fatal(err)
	}
	g.SetDeadline(group, time.Duration(asked.Nano())+300*time.Millisecond)

	// To release early, silence the group and wait for the kernel.
	g.SetDeadline(group, 0)
	g.Settle(group)

	// Remove the address from its interface before disarming it.
	if err := g.Disarm(group, addrs); err != nil {
		log.Fatal(err)
	}
	if err := g.Close(); err != nil {
		log.Fatal(err)
	}
}

func ExampleNumbers() {
	var numbers guard.Numbers
	take := func() uint32 {
		n, err := numbers.Take()
		if err != nil {
			log.Fatal(err)
		}
		return n
	}
	web, db := take(), take()
	numbers.Return(web)
	fmt.Println(web, db, take())
	// Output: 0 1 0
}
