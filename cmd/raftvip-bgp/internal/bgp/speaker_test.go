package bgp

import (
	"io"
	"log"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/apiutil"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/osrg/gobgp/v4/pkg/server"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// newRouter runs a router on a loopback address that takes the node for a neighbor, and returns
// that neighbor's part of the settings.
func newRouter(t *testing.T, at string, as uint32) (*server.BgpServer, message.Neighbor) {
	t.Helper()
	l, err := net.Listen("tcp", at+":0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	l.Close()
	s := server.NewBgpServer()
	go s.Serve()
	t.Cleanup(s.Stop)
	if err := s.StartBgp(t.Context(), &api.StartBgpRequest{Global: &api.Global{Asn: as, RouterId: at, ListenPort: int32(port), ListenAddresses: []string{at}}}); err != nil {
		t.Fatal(err)
	}
	node := &api.Peer{Conf: &api.PeerConf{NeighborAddress: "127.0.0.1", PeerAsn: 65001}, Transport: &api.Transport{PassiveMode: true}}
	if err := s.AddPeer(t.Context(), &api.AddPeerRequest{Peer: node}); err != nil {
		t.Fatal(err)
	}
	return s, message.Neighbor{Address: netip.MustParseAddr(at), Port: uint16(port), RemoteAS: as, Source: netip.MustParseAddr("127.0.0.1")}
}

// TestSpeakerAdvertisesOnlyItsOwnRoutes: what one neighbor says reaches no other, and is not taken for the node's own.
// One that is not there is named.
func TestSpeakerAdvertisesOnlyItsOwnRoutes(t *testing.T) {
	one, a := newRouter(t, "127.0.0.2", 65002)
	two, b := newRouter(t, "127.0.0.3", 65003)
	gone := a
	gone.Address = netip.MustParseAddr("127.0.0.4")
	own, foreign := netip.MustParseAddr("192.0.2.50"), netip.MustParseAddr("198.51.100.1")
	path, err := pathTo(foreign)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := one.AddPath(apiutil.AddPathRequest{Paths: []*apiutil.Path{path}}); err != nil {
		t.Fatal(err)
	}
	s, err := startSpeaker(message.BGP{
		LocalAS: 65001, HoldTime: 9 * time.Second, PreferEpoch: message.PreferMED, Neighbors: []message.Neighbor{a, b, gone},
	}, log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	if err := s.announce(own, 5); err != nil {
		t.Fatal(err)
	}
	known := func(r *server.BgpServer) (all []string) {
		t.Helper()
		err := r.ListPath(apiutil.ListPathRequest{TableType: api.TableType_TABLE_TYPE_GLOBAL, Family: bgp.RF_IPv4_UC}, func(n bgp.NLRI, _ []*apiutil.Path) {
			all = append(all, n.String())
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		warning, err := s.reach([]netip.Addr{own})
		if err == nil && warning == "neighbor 127.0.0.4 is not up: connection refused" && len(known(two)) > 0 && s.nextHop(a.Address, foreign).IsValid() {
			break
		}
		if time.Now().After(end) {
			t.Fatalf("the routes have not arrived: %q, %v", warning, err)
		}
	}
	if got := known(two); len(got) != 1 || got[0] != "192.0.2.50/32" {
		t.Errorf("the other neighbor was told of %v", got)
	}
	if got := known(s.server); len(got) != 1 {
		t.Errorf("the node took %v for its own", got)
	}
}

// TestInternalBGPCarriesTheEpochInLocalPref: within one autonomous system the epoch is in both attributes.
func TestInternalBGPCarriesTheEpochInLocalPref(t *testing.T) {
	r, n := newRouter(t, "127.0.0.2", 65001)
	s, err := startSpeaker(message.BGP{LocalAS: 65001, HoldTime: 9 * time.Second, PreferEpoch: message.PreferLocalPref, Neighbors: []message.Neighbor{n}}, log.New(io.Discard, "", 0))
	if err != nil {
		t.Fatal(err)
	}
	defer s.stop()
	if err := s.announce(netip.MustParseAddr("192.0.2.50"), 5); err != nil {
		t.Fatal(err)
	}
	var got []string
	for end := time.Now().Add(20 * time.Second); len(got) == 0 && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		err := r.ListPath(apiutil.ListPathRequest{TableType: api.TableType_TABLE_TYPE_GLOBAL, Family: bgp.RF_IPv4_UC}, func(_ bgp.NLRI, all []*apiutil.Path) {
			for _, a := range all[0].Attrs {
				got = append(got, a.String())
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"{LocalPref: 105}", "{Med: 2147483642}", "{Nexthop: 127.0.0.1}"} {
		if !slices.Contains(got, want) {
			t.Errorf("no %s in %v", want, got)
		}
	}
}

// TestAnnouncementFailsWithoutARouter: an owner whose routers are gone does not have the address, so it is asked to
// announce it again, which fails, and another node takes over.
func TestAnnouncementFailsWithoutARouter(t *testing.T) {
	gone := message.Neighbor{Address: netip.MustParseAddr("127.0.0.4"), Port: 1, RemoteAS: 65000, Source: netip.MustParseAddr("127.0.0.1")}
	d := &Driver{Log: log.New(io.Discard, "", 0)}
	if err := d.Hello(t.Context(), message.Settings{BGP: &message.BGP{LocalAS: 65001, HoldTime: 9 * time.Second, Neighbors: []message.Neighbor{gone}}}); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	r := message.Request{Do: message.Observe, Group: "g", Instance: "WEB", Addresses: []message.Address{{Address: netip.MustParseAddr("192.0.2.50")}}}
	own := route{group: r.Group, instance: r.Instance, epoch: 5, lease: func() time.Duration { return time.Hour }}
	if _, err := d.announce(own, []netip.Addr{r.Addresses[0].Address}); err != nil {
		t.Fatal(err)
	}
	if a, err := d.Do(t.Context(), r); err != nil || a.Here || a.Warning == "" {
		t.Errorf("%+v, %v", a, err)
	}
	r.Do = message.Release
	if _, err := d.Do(t.Context(), r); err != nil {
		t.Error(err)
	}
}
