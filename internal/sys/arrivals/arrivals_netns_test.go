package arrivals

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestWatchSeesOnlyOtherMachinesPackets(t *testing.T) {
	lab := netlab.ForTest(t, netlab.Options{Nodes: 2})
	here, other := lab.Node(0), lab.Node(1)
	v4, v6 := here.Addr4(netlab.Front), here.Addr6(netlab.Front)
	var card *net.Interface
	testutil.Must(t, here.Do(func() (err error) { card, err = net.InterfaceByName("eth0"); return err }))
	links, both := []int{1000, card.Index, 1001}, []netip.Addr{v4.Next().Next(), v4, v6.Next().Next(), v6}
	var cases sync.WaitGroup
	defer cases.Wait()
	for name, tt := range map[string]struct {
		filter  Filter
		arrives bool
	}{
		"IPv4":                  {Filter{Links: links, To: both[:2]}, true},
		"IPv6":                  {Filter{Links: links, To: both[2:]}, true},
		"any address":           {Filter{Links: links}, true},
		"other addresses":       {Filter{Links: links, To: []netip.Addr{both[0], both[2]}}, false},
		"another link":          {Filter{Links: links[:1], To: both}, false},
		"this machine's own":    {Filter{Links: links, To: []netip.Addr{other.Addr4(netlab.Front)}}, false},
		"the longest of tables": {Filter{Links: links, To: manyAfter(v6)}, true},
	} {
		cases.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 3*Window-Window/2)
			defer cancel()
			var seconds atomic.Int32
			if err := here.Do(func() error { return Watch(ctx, tt.filter, func() { seconds.Add(1) }) }); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if got := seconds.Load(); (got > 0) != tt.arrives || got > 3 {
				t.Errorf("%s: Watch has reported %d seconds, want packets: %v", name, got, tt.arrives)
			}
		})
	}
	for end := time.Now().Add(3 * Window); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		send(t, other, v4)
		send(t, other, v6)
		send(t, here, other.Addr4(netlab.Front))
	}
}

// A node that is cut off may still have a monitor of its own, and get its gateway's errors.
func TestWatchIgnoresLocalPacketsAndICMP(t *testing.T) {
	lab := netlab.ForTest(t, netlab.Options{Nodes: 2})
	here, other := lab.Node(0), lab.Node(1)
	ctx, cancel := context.WithTimeout(t.Context(), Window)
	defer cancel()
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() {
		err := here.Do(func() error {
			card, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			return Watch(ctx, Filter{Links: []int{card.Index}}, func() { t.Error("Watch has reported a packet") })
		})
		if err != nil {
			t.Error(err)
		}
	})
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		for _, to := range []netip.Addr{here.Addr4(netlab.Front), other.Addr4(netlab.Front), other.Addr6(netlab.Front)} {
			send(t, here, to)
		}
	}
}

func TestWatchSeesOnlyAnswersThatServe(t *testing.T) {
	for name, tt := range map[string]struct {
		six, listens, own, answers bool
	}{
		"IPv4":                            {listens: true, answers: true},
		"IPv6":                            {six: true, listens: true, answers: true},
		"a closed port":                   {},
		"a closed port, IPv6":             {six: true},
		"a connection to another machine": {listens: true, own: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			lab := netlab.ForTest(t, netlab.Options{Nodes: 2})
			here, server, client := lab.Node(0), lab.Node(0), lab.Node(1)
			if tt.own {
				server, client = client, server
			}
			at := server.Addr4(netlab.Front)
			if tt.six {
				at = server.Addr6(netlab.Front)
			}
			if tt.listens {
				testutil.Must(t, server.Do(func() error {
					l, err := net.Listen("tcp", ":80")
					if err == nil {
						t.Cleanup(func() { l.Close() })
					}
					return err
				}))
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*Window)
			defer cancel()
			var watching sync.WaitGroup
			defer watching.Wait()
			for _, from := range [][]netip.Addr{nil, {at}} {
				watching.Go(func() {
					seen := false
					err := here.Do(func() error {
						card, err := net.InterfaceByName("eth0")
						if err != nil {
							return err
						}
						return Watch(ctx, Filter{Links: []int{card.Index}, To: from, Answers: true}, func() { seen = true })
					})
					if err != nil || seen != tt.answers {
						t.Errorf("Watch of the answers from %v = %v, and has seen some: %v; want %v", from, err, seen, tt.answers)
					}
				})
			}
			for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
				send(t, client, at)
				err := client.Do(func() error {
					conn, err := net.Dial("tcp", netip.AddrPortFrom(at, 80).String())
					if err != nil {
						return err
					}
					return conn.Close()
				})
				if (err == nil) != tt.listens {
					t.Fatalf("the connection ends with %v", err)
				}
			}
		})
	}
}

// manyAfter returns more addresses than a Filter uses.
func manyAfter(first netip.Addr) (all []netip.Addr) {
	for a := first; len(all) <= maxEntries; a = a.Next() {
		all = append(all, a)
	}
	return all
}

// send sends a datagram to a closed port.
func send(t *testing.T, from *netlab.Host, to netip.Addr) {
	t.Helper()
	testutil.Must(t, from.Do(func() error {
		conn, err := net.Dial("udp", netip.AddrPortFrom(to, 9).String())
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("x"))
		return err
	}))
}
