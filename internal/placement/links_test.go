package placement

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

func TestClientSideMACsAreListedFirst(t *testing.T) {
	mac := func(last byte) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, last} }
	addr := func(s string) []vip.KernelAddress { return []vip.KernelAddress{{Prefix: netip.MustParsePrefix(s)}} }
	links := []vip.Link{
		{Name: "lo", Addresses: addr("127.0.0.1/8")},
		{Name: "mgmt", MAC: mac(1), Addresses: addr("10.9.0.1/24")},
		{Name: "veth7", MAC: mac(2), Addresses: addr("fe80::1/64")},
		{Name: "eth0", MAC: mac(3), Addresses: addr("10.0.0.1/24")},
	}
	if got, want := fmt.Sprint(macsOf([]string{"eth0"}, links)), fmt.Sprint([]string{mac(3).String(), mac(1).String()}); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// A crowdedHost counts the lists of all its links. Its Watch reports one event.
type crowdedHost struct {
	vip.Host
	links []vip.Link
	event vip.Event
	lists int
	fails error
}

func (h *crowdedHost) Links() ([]vip.Link, error) { h.lists++; return slices.Clone(h.links), nil }

func (h *crowdedHost) Link(index int) (vip.Link, error) {
	if at := slices.IndexFunc(h.links, func(l vip.Link) bool { return l.Index == index }); at >= 0 {
		return h.links[at], h.fails
	}
	return vip.Link{}, vip.ErrGone
}

func (h *crowdedHost) Watch(_ context.Context, sink func(vip.Event)) error { sink(h.event); return nil }

func TestAnEventReadsOnlyItsLink(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		h := &crowdedHost{}
		for i := range 1000 {
			h.links = append(h.links, vip.Link{Index: i})
		}
		l := NewLinks(h, slog.New(slog.DiscardHandler))
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { l.Run(ctx) })
		for _, c := range []struct {
			name         string
			change       func()
			kind         vip.EventKind
			index, lists int
			within       time.Duration
		}{
			{"a new link", func() { h.links = append(h.links, vip.Link{Index: 1000}) }, vip.LinkChanged, 1000, 0, linkPause},
			{"IPv6 is disabled", func() { h.links[5].NoIPv6 = true }, vip.AddressRemoved, 5, 0, linkPause},
			{"a link goes", func() { h.links = h.links[1:] }, vip.LinkRemoved, 0, 0, linkPause},
			{"a late event", func() {}, vip.LinkChanged, 0, 0, time.Minute},
			{"lost events", func() { h.links[7].Up = true }, vip.Snapshot, 0, 1, linkPause},
			{"a change without an event", func() { h.links[8].Up = true }, vip.LinkChanged, 1, 1, 5 * time.Minute},
			{"a query fails", func() { h.links[0].Up, h.fails = true, net.ErrClosed }, vip.LinkChanged, 1, 1, linkPause},
		} {
			before := l.Current()
			was := slices.Clone(before)
			c.change()
			h.lists, h.event = 0, vip.Event{Kind: c.kind, Link: vip.Link{Index: c.index}}
			if err := l.Beside(h).Watch(ctx, func(vip.Event) {}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(c.within)
			synctest.Wait()
			if right := reflect.DeepEqual(l.Current(), h.links); !right || h.lists != c.lists {
				t.Errorf("%s: up to date %v, after %d lists", c.name, right, h.lists)
			}
			if !reflect.DeepEqual(before, was) || Same(before, l.Current()) != reflect.DeepEqual(was, h.links) {
				t.Errorf("%s: the slice must be replaced exactly if the links change", c.name)
			}
		}
	})
}

func TestLinksLackTheAddressesThatRaftvipHasAdded(t *testing.T) {
	address := func(prefix string, protocol uint8) vip.KernelAddress {
		return vip.KernelAddress{Prefix: netip.MustParsePrefix(prefix), Protocol: protocol}
	}
	operators := address("127.0.0.1/8", 0)
	h := &crowdedHost{links: []vip.Link{{Name: Loopback, Addresses: []vip.KernelAddress{
		operators, address("192.0.2.10/32", vip.AddrProtocol), address("192.0.2.11/32", LoopbackProtocol),
	}}}}
	if got := NewLinks(h, slog.New(slog.DiscardHandler)).Current()[0].Addresses; !reflect.DeepEqual(got, []vip.KernelAddress{operators}) {
		t.Errorf("the link has %v, want only %v", got, operators)
	}
}
