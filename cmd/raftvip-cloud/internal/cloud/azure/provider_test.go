package azure_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/azure"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

var (
	configured = cloudtest.Address("10.0.0.50", "nic_ip")
	routed     = cloudtest.Address("172.31.255.10", "route", "t")
	maker      = cloud.Maker{New: azure.New, Reads: azure.Reads}
)

func settings(url, machine string) message.Cloud {
	return message.Cloud{Name: "eu", Endpoint: url, Metadata: url + "/machine/" + machine}
}

// subscription has the machines lb1 and lb2. The second has these addresses, and one that must stay.
func subscription(all ...message.Address) *cloudfake.Azure {
	f := cloudfake.NewAzure(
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
		"IP configuration": {Address: configured},
		"route":            {Address: routed},
	} {
		c.Maker, c.Settings, c.Self, c.Next, c.Slow = maker, settings, "lb1", "lb2", true
		c.New = func() cloudtest.World { return subscription(c.Address) }
		t.Run(name, c.Check)
	}
}

// A network interface is written as a whole: what else is said of it must stay.
func TestOtherSettingsOfTheInterfaceAreKept(t *testing.T) {
	f := subscription(configured)
	url := cloudtest.Serve(t, f)
	if a := cloudtest.Start(t, maker, settings(url, "lb1")).Own(1, configured, routed, cloudtest.Address("10.0.0.51", "nic_ip")); !a.OK {
		t.Fatal(a.Error)
	}
	for _, machine := range []string{"lb1", "lb2"} {
		if f.Tags(machine) != 1 {
			t.Errorf("the tags of %s are gone", machine)
		}
	}
}

func TestServicePrincipalCanLogIn(t *testing.T) {
	url := cloudtest.Serve(t, subscription())
	s := settings(url, "lb1")
	s.Credentials = filepath.Join(t.TempDir(), "key.json")
	for content, ok := range map[string]bool{
		`{"clientId": "a", "clientSecret": "b", "tenantId": "t", "activeDirectoryEndpointUrl": "` + url + `/login"}`: true,
		`{"clientId": "a", "tenantId": "t"}`: false,
	} {
		if err := os.WriteFile(s.Credentials, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if a := cloudtest.Start(t, maker, s).Ask(message.Preflight, configured); a.OK != ok {
			t.Errorf("%s: %+v", content, a.Error)
		}
	}
}

func TestMisconfigurationsAreExplained(t *testing.T) {
	url := cloudtest.Serve(t, subscription())
	for name, tt := range map[string]struct {
		a    message.Address
		text string
	}{
		"unknown word":  {cloudtest.Address("10.0.0.50", "private_ip"), "must be nic_ip"},
		"first address": {cloudtest.Address("10.0.0.2", "nic_ip"), "primary address"},
		"unknown table": {cloudtest.Address("172.31.255.10", "route", "other/t"), "route table other/t"},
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

// withOwnPublic has two machines, of which lb2 has the public address "own".
func withOwnPublic() *cloudfake.Azure {
	return cloudfake.NewAzure(
		cloudfake.Machine{Name: "lb1", Address: netip.MustParseAddr("10.0.0.1")},
		cloudfake.Machine{Name: "lb2", Address: netip.MustParseAddr("10.0.0.2"), Public: "own"})
}

func TestMissingPermissionsAreNamed(t *testing.T) {
	f := withOwnPublic()
	f.Give("lb2", configured.Address)
	lb1, _ := nodes(t, f)
	for _, action := range []string{"networkInterfaces/write", "virtualNetworks/subnets/join/action", "publicIPAddresses/join/action", "routeTables/routes/write"} {
		f.Set(cloudfake.Faults{Forbid: "Microsoft.Network/" + action})
		lb1.Refuses(message.Auth, action, configured, routed)
	}
	lb1.Ready("", configured)
}

func TestPublicAddressMoves(t *testing.T) {
	f := withOwnPublic()
	f.Give("lb1", configured.Address)
	lb1, lb2 := nodes(t, f)
	public := cloudtest.Address("10.0.0.50", "nic_ip", "public", "web")
	lb1.Sees(false, public)
	lb1.Takes(1, public)
	lb1.Refuses(message.Config, "is attached", cloudtest.Address("10.0.0.51", "nic_ip", "public", "g/own"))
	lb2.Refuses(message.Config, "nic_ip public web", configured)
	lb2.Ready("", public)
	lb2.Takes(2, public)
	lb2.Sees(true, public)
	cloudtest.Holds(t, f, "lb2", "10.0.0.50", "web", "own")
}

func TestUnusualInterfacesOfOtherMachinesAreTolerated(t *testing.T) {
	f := subscription(configured)
	f.Others = []json.RawMessage{
		[]byte(`{"properties": {"ipConfigurations": [{"properties": {"privateIPAddress": "10.0.0.128/28"}}]}}`),
		[]byte(`{"properties": {"primary": "a new type"}}`), []byte(`null`),
	}
	lb1, _ := nodes(t, f)
	lb1.Takes(1, configured, routed)
}

func TestMoveSucceedsWhileTheListingLags(t *testing.T) {
	f := subscription(configured)
	f.Unlisted = 3
	lb1, _ := nodes(t, f)
	lb1.Takes(1, configured)
}

func TestInterfacesAreReadByIDWhileNoListShowsThem(t *testing.T) {
	f := subscription(configured)
	var lags atomic.Bool
	lb1, lb2 := nodes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if lags.Load() && strings.HasSuffix(r.URL.Path, "/networkInterfaces") {
			fmt.Fprint(w, `{"value": []}`)
			return
		}
		f.ServeHTTP(w, r)
	}))
	lb1.Ready("", configured)
	lags.Store(true)
	lb2.Sees(true, configured) // it has never seen a list
	f.Set(cloudfake.Faults{Forbid: "Microsoft.Compute/virtualMachines/read"})
	lb1.Takes(1, configured)
	cloudtest.Holds(t, f, "lb1", "10.0.0.50")
}

func TestPublicAddressMustFitTheMachinesZone(t *testing.T) {
	f := cloudfake.NewAzure(
		cloudfake.Machine{Name: "lb1", Address: netip.MustParseAddr("10.0.0.1"), Zone: "1"},
		cloudfake.Machine{Name: "lb2", Address: netip.MustParseAddr("10.0.0.2"), Zone: "2"})
	f.Publics = map[string]cloudfake.AzurePublic{
		"zonal":   {SKU: "Standard", Allocation: "Static", Zones: []string{"1"}},
		"basic":   {SKU: "Basic", Allocation: "Static"},
		"nowhere": {SKU: "Standard", Allocation: "Static"},
		"dynamic": {SKU: "Basic", Allocation: "Dynamic", Zones: []string{"2"}},
	}
	lb1, lb2 := nodes(t, f)
	with := func(public string) message.Address { return cloudtest.Address("10.0.0.50", "nic_ip", "public", public) }
	lb2.Ready("", with("redundant"))
	lb2.Ready("", with("nowhere"))
	lb2.Ready("make it static", with("dynamic"))
	lb2.Refuses(message.Config, "zone 2", with("basic"))
	lb1.Ready("", with("zonal"))
	lb1.Takes(1, with("zonal"))
	lb2.Refuses(message.Config, "zone 2", with("zonal"))
}

func TestEnsureWaitsUntilTheAddressIsDelivered(t *testing.T) {
	for _, a := range []message.Address{configured, routed} {
		f := subscription(a)
		_, lb2 := nodes(t, f)
		f.SetState("Updating")
		if lb2.OwnWithin(200*time.Millisecond, a).OK || f.Changes() != 0 {
			t.Errorf("%s: ensure has not waited for the running operation", a.Words)
		}
		f.SetState("Failed")
		lb2.Sees(false, a)
		lb2.Takes(1, a)
		lb2.Sees(true, a)
	}
}

func TestOnlyOneIPv6AddressPerInterface(t *testing.T) {
	six, other := cloudtest.Address("2001:db8::50", "nic_ip"), cloudtest.Address("2001:db8::2", "nic_ip")
	lb1, lb2 := nodes(t, subscription(other))
	lb1.Ready("", six)
	lb1.Refuses(message.Config, "one IPv6", six, other)
	lb2.Refuses(message.Config, "one IPv6", six)
}

func TestMovingAnAddressLeavesARoutesNextHop(t *testing.T) {
	f := subscription(configured)
	lb1, lb2 := nodes(t, f)
	lb2.Takes(1, routed)
	lb1.Takes(1, configured)
	cloudtest.Holds(t, f, "lb2", "172.31.255.10")
}

func TestDefaultRouteMoves(t *testing.T) {
	f := subscription()
	lb1, lb2 := nodes(t, f)
	nat := cloudtest.Address("172.31.255.10", "route", "t", "destination", "0.0.0.0/0")
	half := cloudtest.Address("172.31.255.10", "route", "t", "destination", "0.0.0.0/1")
	lb1.Takes(1, nat, half)
	lb2.Takes(2, nat, half)
	cloudtest.Holds(t, f, "lb2", "0.0.0.0/0", "0.0.0.0/1")
}

func TestSeveralManagedIdentitiesNeedAChoice(t *testing.T) {
	f := subscription()
	f.Identity = "client-1"
	s := settings(cloudtest.Serve(t, f), "lb1")
	cloudtest.Start(t, maker, s).Refuses(message.Config, "Multiple user assigned identities", configured)
	s.Profile = "client-1"
	cloudtest.Start(t, maker, s).Ready("", configured)
}

// The metadata service hands out cached tokens, whose expires_in counts from their issue.
func TestOldTokenIsReplaced(t *testing.T) {
	for name, tt := range map[string]struct {
		left    time.Duration
		revoked bool
	}{"about to expire": {time.Second, false}, "revoked": {time.Hour, true}} {
		t.Run(name, func(t *testing.T) {
			var issued, used atomic.Int32
			f := subscription()
			lb1, _ := nodes(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case strings.HasSuffix(r.URL.Path, "/token") && issued.Add(1) == 1:
					fmt.Fprintf(w, `{"access_token": "old", "expires_in": "86399", "expires_on": "%d"}`, time.Now().Add(tt.left).Unix())
				case r.Header.Get("Authorization") == "Bearer old" && used.Add(1) > 0 && tt.revoked:
					w.WriteHeader(http.StatusUnauthorized)
				default:
					f.ServeHTTP(w, r)
				}
			}))
			lb1.Takes(1, configured)
			if used.Load() != 1 {
				t.Errorf("the old token was sent %d times", used.Load())
			}
		})
	}
}

func TestAddressLimitsCountAllInstances(t *testing.T) {
	lb1, _ := nodes(t, subscription())
	lb1.Overflows("one IPv6", cloudtest.Address("2001:db8::50", "nic_ip"), cloudtest.Address("2001:db8::51", "nic_ip"), configured, routed)
	lb1.Overflows("allows 256", configured, cloudtest.Addresses("10.0.1.0", 255, "nic_ip")...)
}

// refusing answers the nth PUT with an error.
func refusing(f http.Handler, nth int32, status int, code string) http.HandlerFunc {
	var puts atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && puts.Add(1) == nth {
			http.Error(w, `{"error": {"code": "`+code+`"}}`, status)
			return
		}
		f.ServeHTTP(w, r)
	}
}

// "Throttling Resource Manager requests" describes the lock. A failed holder may have been deleted.
func TestTransientErrorsAreRetried(t *testing.T) {
	for code, status := range map[string]int{"RetryableErrorDueToAnotherOperation": http.StatusTooManyRequests, "ResourceNotFound": http.StatusNotFound} {
		lb1, _ := nodes(t, refusing(subscription(configured), 1, status, code))
		lb1.Takes(1, configured)
	}
}

// The second attempt cannot see that the first has removed the address from its holder.
func TestThrottledMoveResumes(t *testing.T) {
	f := subscription(configured)
	lb1, _ := nodes(t, refusing(f, 2, http.StatusBadRequest, "PrivateIPAddressIsBeingCleanedUp"))
	lb1.Ready("", configured)
	f.Set(cloudfake.Faults{ThrottleReads: true})
	lb1.Takes(1, configured)
	cloudtest.Holds(t, f, "lb1", "10.0.0.50")
	cloudtest.Holds(t, f, "lb2", "10.0.0.2", "10.0.0.60")
}

func TestThrottledPollIsPending(t *testing.T) {
	f := subscription(routed)
	lb1, _ := nodes(t, f)
	lb1.Ready("", routed)
	f.Set(cloudfake.Faults{ThrottleReads: true, Steps: 1})
	if a := lb1.Own(1, routed); !a.OK || !a.Pending || a.Here || !strings.Contains(a.Warning, "TooManyRequests") {
		t.Errorf("%+v, %v", a, a.Error)
	}
}

func TestAddressOutsideTheSubnetIsRefused(t *testing.T) {
	lb1 := cloudtest.Start(t, maker, settings(cloudtest.Serve(t, subscription()), "lb1"))
	lb1.Refuses(message.Config, "not in the subnet 10.0.0.0/16", cloudtest.Address("192.0.2.10", "nic_ip"))
}

func TestFreeAddressNeedsNoAccessToTheSubscription(t *testing.T) {
	f := subscription()
	lb1 := cloudtest.Start(t, maker, settings(cloudtest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/subscriptions/s/providers/") {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		f.ServeHTTP(w, r)
	})), "lb1"))
	lb1.Ready("", configured)
	lb1.Takes(1, configured)
}

func TestLoadBalancersOfAnAddressAreALossButNoObstacle(t *testing.T) {
	for _, c := range []struct{ list, resource, want string }{
		{"loadBalancerBackendAddressPools", "loadBalancers/lb/backendAddressPools/web", "10.0.0.50 from backend pool lb/web"},
		{"loadBalancerInboundNatRules", "loadBalancers/lb/inboundNatRules/ssh", "10.0.0.50 from NAT rule lb/ssh"},
		{"applicationGatewayBackendAddressPools", "applicationGateways/gw/backendAddressPools/web", "10.0.0.50 from backend pool gw/web"},
	} {
		f := subscription(configured)
		f.Link(configured.Address, c.list, c.resource)
		f.Link(netip.MustParseAddr("10.0.0.2"), c.list, c.resource) // the machine's own address does not move
		url := cloudtest.Serve(t, f)
		standby, holder := cloudtest.Start(t, maker, settings(url, "lb1")), cloudtest.Start(t, maker, settings(url, "lb2"))
		for _, n := range []*cloudtest.Node{standby, holder} {
			if a := n.Ask(message.Preflight, configured); !a.OK || !strings.Contains(a.Loss, c.want) {
				t.Errorf("preflight with %s: error %v, loss %q; want the loss %q", c.list, a.Error, a.Loss, c.want)
			}
		}
		standby.Takes(1, configured)
		if a := holder.Ask(message.Preflight, configured); !a.OK || a.Loss != "" {
			t.Errorf("preflight with %s after the move: error %v, loss %q; want neither", c.list, a.Error, a.Loss)
		}
	}
}
