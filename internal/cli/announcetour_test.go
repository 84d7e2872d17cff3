package cli

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestAnnounceTestSparesOtherAddresses(t *testing.T) {
	spare, used := netip.MustParsePrefix("10.0.0.99/24"), netip.MustParsePrefix("10.0.0.50/24")
	st := api.Status{
		Groups: []api.Group{{Name: "default", Owner: "lb1", Addresses: []api.Address{{Prefix: used}, {Prefix: spare}}}},
		Nodes: []api.Node{
			{Name: "lb1", Announcers: []api.Announcer{{Addresses: []netip.Addr{spare.Addr()}}}}, {Name: "lb2"}, {Name: "tie", Role: "witness"},
		},
	}
	if _, err := (&tour{address: spare.Addr()}).plan(st); err == nil || !strings.Contains(err.Error(), "all 2 addresses") {
		t.Errorf("without --force: %v", err)
	}
	if _, err := (&tour{address: used.Addr(), force: true}).plan(st); err == nil || !strings.Contains(err.Error(), "no announcer") {
		t.Errorf("an address with ARP: %v", err)
	}
	if stops, err := (&tour{address: spare.Addr(), force: true}).plan(st); !slices.Equal(stops, []string{"lb2", "lb1"}) {
		t.Errorf("with --force: %v, %v", stops, err)
	}
}
