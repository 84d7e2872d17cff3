package preflight

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/vip"
)

func TestGuestAgentsOnlyWhereTheySeeTheAddress(t *testing.T) {
	root := fstest.MapFS{"etc/cloud/cloud.cfg": {}, "usr/bin/google_guest_agent": {}}
	for _, tt := range []struct {
		cloud            machine.Platform
		announcer, words string
		want             int
	}{
		{machine.Azure, "cloud az", "nic_ip", 1},
		{machine.Azure, "cloud az", "route t", 0},
		{machine.Azure, "probe lb", "", 0},
		{machine.GoogleCloud, "probe lb", "", 1},
		{machine.HetznerCloud, "cloud hz", "alias_ip", 0},
	} {
		a := message.Address{Address: netip.MustParseAddr("10.0.0.50"), Device: "eth0", Words: strings.Fields(tt.words)}
		plan := api.AnnouncerPlan{Announcer: tt.announcer, Request: message.Request{Addresses: []message.Address{a, a}}}
		if got := GuestProblems(root, tt.cloud, nil, []api.AnnouncerPlan{plan}, nil); len(got) != tt.want {
			t.Errorf("%v: got %v", tt, got)
		}
	}
}

var imageWithAgents = fstest.MapFS{"etc/cloud/cloud.cfg": {}, "usr/bin/google_guest_agent": {}, "run/systemd/network/70-eth0.network.d/eni.conf": {}}

func TestSomeAgentsAreHarmlessWhereEveryNodeAnswers(t *testing.T) {
	host := netip.MustParsePrefix("10.0.0.50/32")
	for _, tt := range []struct {
		cloud               machine.Platform
		way                 string
		routes              []netip.Prefix
		guarded, onLoopback int
	}{
		{machine.GoogleCloud, "alias_ip", []netip.Prefix{host}, 2, 0},
		{machine.AWS, "private_ip", nil, 2, 1},
		{machine.Azure, "nic_ip", nil, 1, 1},
	} {
		a := message.Address{Address: host.Addr(), Device: "eth0", Words: []string{tt.way}}
		plans := []api.AnnouncerPlan{{Announcer: "cloud eu", Request: message.Request{Addresses: []message.Address{a}}}}
		for copied, want := range map[netip.Addr]int{a.Address: tt.onLoopback, a.Address.Next(): tt.guarded} {
			if got := GuestProblems(imageWithAgents, tt.cloud, tt.routes, plans, []netip.Addr{copied}); len(got) != want {
				t.Errorf("%s with %s on lo: got %v", tt.way, copied, got)
			}
		}
	}
}

type willingProvider struct{ announce.Driver }

func (willingProvider) Ask(context.Context, message.Request) message.Answer {
	return message.Answer{OK: true}
}
func (willingProvider) Close() {}

func TestCloudTrialNamesCloudInit(t *testing.T) {
	drivers := announce.Config{OpenCloud: func(message.Cloud) announce.Driver { return willingProvider{} }}
	instances := []state.Instance{{Name: "WEB", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.50/24"), Dev: "eth0"}}}}
	for _, tt := range []struct {
		platform machine.Platform
		cloud    string
		want     int
	}{
		{machine.Azure, "azure", 1},
		{machine.AWS, "aws", 1},
		{machine.AWS, "aws route rtb-1", 0},
		{machine.GoogleCloud, "gcp", 0},
	} {
		found, err := CloudTrial{tt.cloud, &config.Config{}, instances, imageWithAgents, tt.platform}.run(t.Context(), drivers, []vip.Link{{Name: "eth0", Index: 2}})
		if err != nil || len(found.Warnings) != tt.want || tt.want > 0 && !strings.HasPrefix(found.Warnings[0], "cloud-init") {
			t.Errorf("%s: %q, %v", tt.cloud, found.Warnings, err)
		}
	}
}
