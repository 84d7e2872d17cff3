package server

import (
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/machine"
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
		if got := guestProblems(root, tt.cloud, nil, []api.AnnouncerPlan{plan}); len(got) != tt.want {
			t.Errorf("%v: got %v", tt, got)
		}
	}
}
