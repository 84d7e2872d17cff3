package vrrpcompat_test

import (
	"fmt"
	"log"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/vrrpcompat"
)

// A router starts as Backup, becomes Master when no advertisement arrives, and yields to a router
// of higher priority. The caller supplies the time and performs the returned actions.
func Example() {
	m := vrrpcompat.NewMachine(vrrpcompat.MachineConfig{
		Version: vrrpcompat.V3, Priority: 100, Interval: time.Second,
		Source: netip.MustParseAddr("192.0.2.1"),
	})
	perform := func(actions []vrrpcompat.Action) {
		for _, a := range actions {
			switch a := a.(type) {
			case vrrpcompat.SendAdvertisement:
				fmt.Println("advertise priority", a.Priority)
			case vrrpcompat.BecomeMaster:
				fmt.Println("add the addresses")
			case vrrpcompat.BecomeBackup:
				fmt.Println("remove the addresses")
			case vrrpcompat.Announce:
				fmt.Println("announce the addresses")
			}
		}
	}
	perform(m.Startup(0))

	now, _ := m.Deadline()
	fmt.Println("no master for", now.Round(time.Millisecond))
	perform(m.Expire(now))

	better := vrrpcompat.Advertisement{Version: vrrpcompat.V3, Priority: 200, Interval: time.Second}
	perform(m.Receive(now, better, netip.MustParseAddr("192.0.2.2")))
	fmt.Println("state:", m.State())
	// Output:
	// remove the addresses
	// no master for 3.609s
	// advertise priority 100
	// add the addresses
	// remove the addresses
	// state: backup
}

func ExampleExpect_Check() {
	src := netip.MustParseAddr("192.0.2.2")
	addrs := []netip.Addr{netip.MustParseAddr("192.0.2.10")}
	packet, err := vrrpcompat.Advertisement{
		Version: vrrpcompat.V3, VRID: 51, Priority: 200, Interval: time.Second, Addresses: addrs,
	}.Append(nil, src, vrrpcompat.Group4, vrrpcompat.ChecksumPseudoHeader)
	if err != nil {
		log.Fatal(err)
	}

	expect := vrrpcompat.Expect{
		Version: vrrpcompat.V3, VRID: 51, Interval: time.Second,
		Addresses: vrrpcompat.AddressList{Addresses: addrs},
	}
	for _, ttl := range []int{255, 254} {
		a, drop := expect.Check(vrrpcompat.Datagram{
			Payload: packet, Source: src, Destination: vrrpcompat.Group4, TTL: ttl,
		})
		fmt.Printf("TTL %d: priority %d, drop reason %s\n", ttl, a.Priority, drop)
	}
	// Output:
	// TTL 255: priority 200, drop reason none
	// TTL 254: priority 0, drop reason ttl
}
