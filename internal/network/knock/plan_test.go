package knock

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/service"
)

// pairView is that of the standby "a", unless edit changes the roles.
func pairView(edit func(self, peer *health.Seen)) View {
	self, peer := health.Seen{Known: true}, health.Seen{Known: true}
	peer.Owning, peer.Ports = true, []service.Port{{Number: 80, Addr: netip.IPv4Unspecified(), Service: "haproxy"}}
	edit(&self, &peer)
	var in state.Instance
	for _, prefix := range []string{"192.0.2.10/24", "2001:db8::10/64", "fe80::1/64"} {
		in.Addresses = append(in.Addresses, state.Address{Prefix: netip.MustParsePrefix(prefix)})
	}
	return View{
		Self:    "a",
		Nodes:   map[string]state.NodeRecord{"a": {ID: "a", Address: "192.0.2.11:7355"}, "b": {ID: "b", Address: "192.0.2.12:7355"}},
		Reports: map[string]health.Seen{"a": self, "b": peer},
		Groups:  map[string][]state.Instance{state.DefaultGroup: {in}},
	}
}

func always(target) bool { return true }

func TestPlanKnocksOnlyWhereAnAnswerIsDue(t *testing.T) {
	type seen = *health.Seen
	for name, tt := range map[string]struct {
		edit func(self, peer seen)
		want string
	}{
		"standby":        {func(_, _ seen) {}, "192.0.2.10:80/2s"},
		"owner":          {func(self, peer seen) { self.Owning, peer.Owning = true, false }, "192.0.2.12:80/10s"},
		"two standbys":   {func(_, peer seen) { peer.Owning = false }, ""},
		"published port": {func(_, peer seen) { peer.Ports = []service.Port{{Number: 8443}} }, "192.0.2.10:8443/2s [2001:db8::10]:8443/2s"},
		"standby bound to the virtual address": {func(self, peer seen) {
			self.Owning, peer.Owning, peer.Ports[0].Addr = true, false, netip.MustParseAddr("192.0.2.10")
		}, ""},
		"report names a stranger": {func(_, peer seen) { peer.Ports[0].Addr = netip.MustParseAddr("198.51.100.1") }, ""},
		"silent peer":             {func(_, peer seen) { peer.Age = freshReport }, ""},
		"full queue":              {func(_, peer seen) { peer.Ports[0].Overflows = true }, ""},
		"service is down":         {func(_, peer seen) { peer.Services = []api.Service{{Name: "haproxy", State: api.ServiceDown}} }, ""},
		"own cable is pulled": {func(self, _ seen) {
			self.Check.Instances = []check.InstanceReport{{Terms: []check.Term{{Kind: check.KindInterface, Name: "eth1", Known: true}}}}
		}, ""},
		"own link has a fault": {func(self, _ seen) { self.Faults = []string{"eth0 is down"} }, ""},
	} {
		var got []string
		for _, one := range plan(pairView(tt.edit), always) {
			got = append(got, fmt.Sprintf("%v/%v", one.target, one.every))
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %q, want %q", name, got, tt.want)
		}
	}
}

func TestManyPortsAreKnockedOnAtABoundedRate(t *testing.T) {
	rate := 0.0
	for _, one := range plan(pairView(func(_, peer *health.Seen) {
		for number := range uint16(1000) {
			peer.Ports = append(peer.Ports, service.Port{Number: 1000 + number})
		}
	}), always) {
		rate += float64(time.Second) / float64(one.every)
	}
	if rate == 0 || rate > 4 {
		t.Errorf("%g knocks a second", rate)
	}
}
