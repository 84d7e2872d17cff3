package gcp_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/gcp"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

var (
	alias  = cloudtest.Address("10.0.0.50", "alias_ip")
	ranged = cloudtest.Address("10.9.0.50", "alias_ip", "vips")
	routed = cloudtest.Address("172.31.255.10", "route", "default")
	maker  = cloud.Maker{New: gcp.New, Reads: gcp.Reads}
)

func settings(url, machine string) message.Cloud {
	return message.Cloud{Name: "eu", Endpoint: url, Metadata: url + "/machine/" + machine}
}

// project has the machines lb1 and lb2. The second has these addresses, and one that must stay.
func project(all ...message.Address) *cloudfake.GCP {
	f := cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"),
		cloudfake.Machine{Name: "lb1", MAC: "02:00:00:00:00:01", Address: netip.MustParseAddr("10.0.0.1")},
		cloudfake.Machine{Name: "lb2", MAC: "02:00:00:00:00:02", Address: netip.MustParseAddr("10.0.0.2")})
	f.Give("lb2", netip.MustParseAddr("10.0.0.60"))
	for _, a := range all {
		f.Give("lb2", a.Address)
	}
	return f
}

func TestContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"alias": {Address: alias},
		"route": {Address: routed},
	} {
		c.Maker, c.Settings, c.Self, c.Next, c.Slow = maker, settings, "lb1", "lb2", true
		c.New = func() cloudtest.World { return project(c.Address) }
		t.Run(name, c.Check)
	}
}

// Each epoch has its own route, and leaves no other behind.
func TestRouteOfEachEpoch(t *testing.T) {
	f := project()
	url := cloudtest.Serve(t, f)
	lb1, lb2 := cloudtest.Start(t, maker, settings(url, "lb1")), cloudtest.Start(t, maker, settings(url, "lb2"))
	for epoch, n := range []*cloudtest.Node{lb1, lb2, lb1} {
		if a := n.Own(uint64(epoch+7), routed, ranged); !a.OK || !a.Changed {
			t.Fatalf("epoch %d: %+v, %v", epoch+7, a, a.Error)
		}
	}
	if got := f.Routes(); !slices.Equal(got, []string{"raftvip-172-31-255-10-9"}) {
		t.Errorf("routes: %v", got)
	}
	if got := f.Holders(); got["172.31.255.10"] != "lb1" || got["10.9.0.50"] != "lb1" {
		t.Errorf("the addresses are with %v", got)
	}
}

func TestFaults(t *testing.T) {
	url := cloudtest.Serve(t, project())
	for name, tt := range map[string]struct {
		a    message.Address
		text string
	}{
		"unknown word":    {cloudtest.Address("10.0.0.50", "private_ip"), "must be alias_ip"},
		"not in range":    {cloudtest.Address("10.1.0.50", "alias_ip"), `range "" of subnet default (10.0.0.0/24) has no such address`},
		"unknown range":   {cloudtest.Address("10.9.0.50", "alias_ip", "other"), `range "other"`},
		"unknown network": {cloudtest.Address("172.31.255.10", "route", "other"), "network other"},
	} {
		t.Run(name, func(t *testing.T) {
			a := cloudtest.Start(t, maker, settings(url, "lb1")).Ask(message.Preflight, tt.a)
			if a.OK || a.Error.Class != message.Config || !strings.Contains(a.Error.Text, tt.text) {
				t.Errorf("%+v", a.Error)
			}
		})
	}
}
