package gcp_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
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

func TestMeetsTheProviderContract(t *testing.T) {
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
func TestEachEpochReplacesThePreviousRoute(t *testing.T) {
	f := project()
	url := cloudtest.Serve(t, f)
	lb1, lb2 := cloudtest.Start(t, maker, settings(url, "lb1")), cloudtest.Start(t, maker, settings(url, "lb2"))
	for epoch, n := range []*cloudtest.Node{lb1, lb2, lb1} {
		if a := n.Own(uint64(epoch+7), routed, ranged); !a.OK || !a.Changed {
			t.Fatalf("epoch %d: %+v, %v", epoch+7, a, a.Error)
		}
	}
	if got := f.Routes(); len(got) != 1 || !regexp.MustCompile(`^raftvip-172-31-255-10-[0-9a-f]{6}-9$`).MatchString(got[0]) {
		t.Errorf("routes: %v", got)
	}
	if got := f.Holders(); got["172.31.255.10"] != "lb1" || got["10.9.0.50"] != "lb1" {
		t.Errorf("the addresses are with %v", got)
	}
}

func TestMisconfigurationsAreExplained(t *testing.T) {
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

func nodes(t *testing.T, f http.Handler) (lb1, lb2 *cloudtest.Node) {
	at := cloudtest.Serve(t, f)
	return cloudtest.Start(t, maker, settings(at, "lb1")), cloudtest.Start(t, maker, settings(at, "lb2"))
}

func TestSharedVPC(t *testing.T) {
	f := project(alias)
	f.Host = "host"
	lb1, _ := nodes(t, f)
	named := settings(cloudtest.Serve(t, f), "lb2")
	named.Project = "host"
	lb2 := cloudtest.Start(t, maker, named)
	lb2.Takes(1, routed)
	lb1.Ready("", routed, alias)
	lb1.Takes(2, routed, alias)
	lb1.Sees(true, routed, alias)
	lb2.Sees(false, routed, alias)
	cloudtest.Holds(t, f, "lb1", "172.31.255.10", "10.0.0.50")
}

func TestOtherNetworksAreNotChanged(t *testing.T) {
	f := project(alias)
	f.AddTwin("10.0.0.50/32")
	f.AddRoute("raftvip-172-31-255-10-7", "staging", "172.31.255.10/32")
	lb1, _ := nodes(t, f)
	lb1.Takes(7, alias)
	cloudtest.Holds(t, f, "lb1 twin", "10.0.0.50")
	lb1.Takes(7, routed)
	if got := f.Routes(); len(got) != 2 {
		t.Errorf("routes: %v", got)
	}
}

func TestForeignRouteBlocksTheMove(t *testing.T) {
	f := project(routed)
	f.AddRoute("vip-of-pacemaker", "default", "172.31.255.10/32") // on the second page
	lb1, _ := nodes(t, f)
	lb1.Refuses(message.Config, "vip-of-pacemaker", routed)
	if lb1.Own(2, routed).OK {
		t.Error("ensure has succeeded")
	}
}

func TestTransientRouteErrorsAreRetried(t *testing.T) {
	f := project(routed)
	var posts atomic.Int32
	lb1, _ := nodes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && posts.Add(1) == 1 {
			http.Error(w, `{"error": {"message": "There is a route operation in progress on the local or peer network."}}`, http.StatusBadRequest)
			return
		}
		if r.Method == http.MethodDelete { // somebody else is quicker
			f.ServeHTTP(httptest.NewRecorder(), r)
		}
		f.ServeHTTP(w, r)
	}))
	lb1.Takes(2, routed)
	cloudtest.Holds(t, f, "lb1", "172.31.255.10")
}

func TestPreflightRefusesUnusableAddresses(t *testing.T) {
	f := project()
	lb1, _ := nodes(t, f)
	lb1.Refuses(message.Config, "primary address", cloudtest.Address("10.0.0.2", "alias_ip"))
	for _, permission := range []string{"compute.instances.updateNetworkInterface", "compute.subnetworks.use", "compute.routes.delete", "compute.instances.use"} {
		f.Set(cloudfake.Faults{Forbid: permission})
		lb1.Refuses(message.Auth, permission, alias, routed)
	}
}

func TestPermissionThatTheCheckNeedsIsDocumented(t *testing.T) {
	const permission = "compute.subnetworks.list"
	f := project()
	f.Set(cloudfake.Faults{Forbid: permission})
	lb1, _ := nodes(t, f)
	lb1.Ready(permission, alias)
	if page, err := os.ReadFile("../../../../../docs/cloud/gcp.md"); err != nil || !strings.Contains(string(page), permission) {
		t.Errorf("the documented role lacks %s (%v)", permission, err)
	}
}

func TestDefaultRouteMoves(t *testing.T) {
	f := project()
	f.AddRoute("default-route", "default", "0.0.0.0/0")
	lb1, lb2 := nodes(t, f)
	nat := cloudtest.Address("172.31.255.10", "route", "default", "tag", "private", "destination", "0.0.0.0/0")
	lb1.Ready("", nat)
	lb1.Takes(899, nat)
	lb2.Takes(900, nat) // the priorities start again
	lb2.Sees(true, nat)
	cloudtest.Holds(t, f, "lb2", "0.0.0.0/0")
	if got := f.Routes(); len(got) != 2 {
		t.Errorf("routes: %v", got)
	}
	lb1.Ready("own traffic", cloudtest.Address("172.31.255.10", "route", "default", "destination", "0.0.0.0/0"))
}

func TestAddressLimitsCountAllInstances(t *testing.T) {
	_, lb2 := nodes(t, project())
	lb2.Overflows("allows 150", alias, append(cloudtest.Addresses("10.9.0.1", 149, "alias_ip", "vips"), routed)...)
}

// The address has arrived once the preferred route is made, whatever becomes of the old route.
func TestMoveSucceedsIfTheOldRouteCannotBeDeleted(t *testing.T) {
	for epoch, arrives := range map[uint64]bool{2: true, 60000: false} { // the second has the old route's priority
		f := project(routed)
		lb1, _ := nodes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			f.ServeHTTP(w, r)
		}))
		if a := lb1.Own(epoch, routed); a.OK != arrives || strings.Contains(a.Warning, "delete route") != arrives {
			t.Errorf("epoch %d: %+v, %v", epoch, a, a.Error)
		}
	}
}

func TestOnlyAnAliasInAnotherZoneIsWarnedOf(t *testing.T) {
	for _, c := range []struct {
		zone    string
		address message.Address
		warning string
	}{
		{"europe-west1-c", alias, `lb2 is in europe-west1-c and lb1 in europe-west1-b, and an alias cannot leave a zone that is down: a zone's outage has no failover; ` +
			`use a route, with an address outside the subnets: --cloud "gcp route default"`},
		{"europe-west1-b", alias, ""},
		{"europe-west1-c", routed, ""},
	} {
		f := cloudfake.NewGCP(netip.MustParsePrefix("10.0.0.0/24"),
			cloudfake.Machine{Name: "lb1", Address: netip.MustParseAddr("10.0.0.1"), Zone: "europe-west1-b"},
			cloudfake.Machine{Name: "lb2", Address: netip.MustParseAddr("10.0.0.2"), Zone: c.zone})
		f.Give("lb2", c.address.Address)
		n := cloudtest.Start(t, maker, settings(cloudtest.Serve(t, f), "lb1"))
		n.Ready(c.warning, c.address)
		n.Takes(1, c.address)
	}
}
