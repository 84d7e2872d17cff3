package guard

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// followEvents runs a guard that only events can tell of a new link.
func followEvents(t *testing.T, ns *netNS, opts Options) *Guard {
	opts.recheck = time.Hour
	g := open(t, ns, opts)
	start(t, g)
	for _, name := range []string{"first", "second"} { // the list after the subscription may find the first
		addDevice(t, ns, name)
		eventually(t, "attached to "+name, func() bool { return attachedTo(g, name) })
	}
	return g
}

func listedAt(g *Guard) time.Duration {
	g.attaching.Lock()
	defer g.attaching.Unlock()
	return g.view.listedAt
}

func TestChurnIsFollowedWithoutListingAllLinks(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		ns := newNS(t)
		g := followEvents(t, ns, opts)
		before := listedAt(g)
		run(t, ns, "sh", "-ec", `ip link add br0 type bridge
			for i in 1 2 3; do ip link add a$i index 10$i type veth peer name b$i; ip link set a$i master br0; done
			ip link set a1 nomaster; ip link set b1 name renamed
			ip link del a2; ip link add again index 102 type veth peer name last`)
		eventually(t, "the guard on all but the bridge's port", func() bool {
			for name, want := range map[string]bool{"br0": true, "a1": true, "renamed": true, "again": true, "last": true, "b3": true, "a3": false, "b2": false} {
				if attachedTo(g, name) != want || want && len(g.Attached([]int{indexOf(t, ns, name)})) > 0 {
					return false
				}
			}
			return true
		})
		run(t, ns, "ip", "link", "set", "a3", "address", "02:00:00:00:00:07")
		eventually(t, "the new MAC address to be the node's own", func() bool {
			g.arming.Lock()
			defer g.arming.Unlock()
			return g.fences.exempt.ownMACs[[6]byte{2, 0, 0, 0, 0, 7}]
		})
		if listedAt(g) != before {
			t.Error("an event made the guard list all links")
		}
	})
}

func TestLinkWhoseEventWasLostIsGuarded(t *testing.T) {
	needKernel(t, BPFClsact)
	ns := newNS(t)
	g := followEvents(t, ns, kernelKinds(t)[BPFClsact])
	func() {
		g.events.mu.Lock() // stalls the reader of the socket
		defer g.events.mu.Unlock()
		in(t, ns, overflowLinkEvents)
		addDevice(t, ns, "unheard")
	}()
	eventually(t, "attached after the overflow", func() bool { return attachedTo(g, "unheard") })
	addDevice(t, ns, "heard")
	eventually(t, "attached by an event again", func() bool { return attachedTo(g, "heard") })
}

// overflowLinkEvents changes the loopback until a netlink socket of the namespace has dropped an event.
func overflowLinkEvents() error {
	const dropsColumn = 8
	for range 100 {
		for i := range 500 {
			if err := netlink.LinkSetAlias(linkByIndex(1), fmt.Sprint(i)); err != nil {
				return err
			}
		}
		table, err := os.ReadFile("/proc/thread-self/net/netlink")
		if err != nil {
			return err
		}
		sockets := slices.Collect(strings.Lines(string(table)))[1:]
		if slices.ContainsFunc(sockets, func(line string) bool { return strings.Fields(line)[dropsColumn] != "0" }) {
			return nil
		}
	}
	return errors.New("no socket overflows")
}

func TestManyLinksStayIdleUntilTheNextGuard(t *testing.T) {
	needKernel(t, BPFTCX)
	ns, opts := newNS(t), kernelKinds(t)[BPFTCX]
	opts.KeepIdleLinks = true
	wantNothingLeft := func() {
		t.Helper()
		if left := leftovers(t, ns, opts.PinDir); left != "" {
			t.Fatal(left)
		}
	}
	in(t, ns, open(t, ns, opts).Close)
	wantNothingLeft()

	run(t, ns, "sh", "-ec", fmt.Sprintf("for i in $(seq %d); do ip link add a$i type veth peer name b$i; done", maxDetached/4+1))
	answers := func() bool {
		run(t, ns, "ip", "address", "add", vip4.String(), "dev", "a1")
		defer run(t, ns, "ip", "address", "flush", "dev", "a1")
		return hearsItself(t, ns, vip4)
	}
	crash := func(g *Guard) error {
		g.closed = true
		g.backend.abandon()
		g.release()
		run(t, ns, "ip", "link", "del", "a2")
		return Cleanup(opts)
	}
	for _, end := range []func(*Guard) error{(*Guard).Close, crash, (*Guard).Close} {
		g := open(t, ns, opts)
		if err := g.Arm(0, vips); err != nil || answers() {
			t.Fatalf("an address without a lease answers, or: %v", err)
		}
		in(t, ns, func() error {
			err := end(g)
			if n := tcxCount(t, 1, egress); n != 1 {
				t.Errorf("the loopback has %d links, want an idle one", n)
			}
			return err
		})
		if !answers() {
			t.Fatal("an idle link drops packets")
		}
	}
	in(t, ns, func() error { return Cleanup(Options{PinDir: opts.PinDir}) })
	wantNothingLeft()
}

// hearsItself reports whether a datagram to a local address arrives.
func hearsItself(t *testing.T, ns *netNS, addr netip.Addr) (heard bool) {
	in(t, ns, func() error {
		c, err := net.ListenUDP("udp", &net.UDPAddr{IP: addr.AsSlice()})
		if err != nil {
			return err
		}
		defer c.Close()
		if _, dropped := c.WriteTo([]byte{1}, c.LocalAddr()); dropped != nil {
			return nil
		}
		err = c.SetDeadline(time.Now().Add(300 * time.Millisecond))
		_, silent := c.Read(make([]byte, 1))
		heard = silent == nil
		return err
	})
	return heard
}

func TestCheckAfterAFailedListVerifiesAllDevices(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		const add = "ip link add a0 index 100 type veth peer name b0"
		ns := newNS(t)
		run(t, ns, "sh", "-ec", add)
		g := open(t, ns, opts)
		run(t, ns, "sh", "-ec", "ip link del a0; "+add)
		g.view.links = nil // the check that took these events could not list the links
		if err := g.check(scope{}); err != nil {
			t.Fatal(err)
		}
		if unguarded := g.Attached([]int{100}); len(unguarded) > 0 {
			t.Error(unguarded)
		}
	})
}
