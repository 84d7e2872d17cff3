package hetzner_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/hetzner"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func settings(url, machine string) message.Cloud {
	return message.Cloud{Endpoint: url, Metadata: url + "/machine/" + machine, Credentials: "token\n"}
}

func TestMeetsTheProviderContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"floating IP": {Address: cloudtest.Address("198.51.100.7", "floating_ip", "fip0")},
		"alias IP":    {Address: cloudtest.Address("10.0.0.50", "alias_ip"), Swaps: true, Fresh: true}, // what another server has is refused
	} {
		c.Maker, c.Settings, c.Self, c.Next, c.Slow = cloud.Maker{New: hetzner.New, Reads: hetzner.Reads}, settings, "1", "2", true
		c.Tells = true
		c.New = func() cloudtest.World {
			return cloudfake.NewHetzner([]string{"198.51.100.7", "198.51.100.8"}, "10.0.0.50", "10.0.0.51")
		}
		t.Run(name, c.Check)
	}
}

// provider is server 1 of a project, without a lease.
func provider(t *testing.T, fake *cloudfake.Hetzner) cloud.Provider {
	server := httptest.NewServer(fake)
	t.Cleanup(server.Close)
	s := settings(server.URL, "1")
	s.Credentials = filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(s.Credentials, []byte("token"), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := hetzner.New(t.Context(), s, server.Client())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// Groups that come to a server together write the same list of its aliases.
func TestConcurrentMovesKeepAllAliases(t *testing.T) {
	all := []string{"10.0.0.50", "10.0.0.51", "10.0.0.52"}
	fake := cloudfake.NewHetzner(nil, all...)
	fake.Set(cloudfake.Faults{Steps: 1})
	p := provider(t, fake)
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for i, a := range all {
		running.Go(func() { _, errs[i] = p.Ensure(t.Context(), []message.Address{cloudtest.Address(a, "alias_ip")}) })
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
	for _, a := range all {
		if got := fake.Holders()[a]; got != "1" {
			t.Errorf("%s is with server %q", a, got)
		}
	}
}

// An IPv6 floating IP is a network, which moves once for all of its addresses.
func TestFloatingIPv6NetworkMovesOnce(t *testing.T) {
	fake := cloudfake.NewHetzner([]string{"2001:db8:1::/64"})
	all := []message.Address{cloudtest.Address("2001:db8:1::7", "floating_ip"), cloudtest.Address("2001:db8:1::8", "floating_ip")}
	changed, err := provider(t, fake).Ensure(t.Context(), all)
	if got := fake.Holders()["2001:db8:1::/64"]; !changed || err != nil || got != "1" || fake.Changes() != 1 {
		t.Errorf("%v, %v: it is with server %s after %d changes", changed, err, got, fake.Changes())
	}
}

// A server that takes part in an action may be locked for others.
func TestConcurrentFloatingIPMovesSucceed(t *testing.T) {
	all := []string{"198.51.100.7", "198.51.100.8", "198.51.100.9"}
	fake := cloudfake.NewHetzner(all)
	fake.Set(cloudfake.Faults{Steps: 1})
	var wanted []message.Address
	for _, a := range all {
		wanted = append(wanted, cloudtest.Address(a, "floating_ip"))
	}
	if _, err := provider(t, fake).Ensure(t.Context(), wanted); err != nil {
		t.Error(err)
	}
	for a, server := range fake.Holders() {
		if server != "1" {
			t.Errorf("%s is with server %s", a, server)
		}
	}
}

func node(t *testing.T, f http.Handler, server string) *cloudtest.Node {
	return cloudtest.Start(t, cloud.Maker{New: hetzner.New, Reads: hetzner.Reads}, cloudtest.WithFile(t, settings(cloudtest.Serve(t, f), server)))
}

func TestEnsureWaitsUntilTheAddressIsDelivered(t *testing.T) {
	f, alias := cloudfake.NewHetzner(nil, "10.0.0.50"), cloudtest.Address("10.0.0.50", "alias_ip")
	n := node(t, f, "3")
	f.SetStatus(3, "updating")
	if n.OwnWithin(200*time.Millisecond, alias).OK || f.Changes() != 0 {
		t.Error("ensure has not waited for the running update")
	}
	f.SetStatus(3, "error")
	n.Sees(false, alias)
	n.Takes(1, alias)
	n.Sees(true, alias)
}

func TestAliasLimits(t *testing.T) {
	f, alias := cloudfake.NewHetzner(nil, "10.0.0.51", "10.0.0.52", "10.0.0.53", "10.0.0.54", "10.0.0.55"), cloudtest.Address("10.0.0.50", "alias_ip")
	node(t, f, "1").Takes(1, alias)
	full := node(t, f, "3")
	full.Ready("", cloudtest.Address("10.0.0.55", "alias_ip"))
	full.Refuses(message.Config, "main address", cloudtest.Address("10.0.0.2", "alias_ip"))
	full.Refuses(message.Config, "allows 5", alias)
	if full.Own(2, alias).OK {
		t.Error("ensure has succeeded")
	}
	cloudtest.Holds(t, f, "1", "10.0.0.50")
}

func TestAddressLimitsCountAllInstances(t *testing.T) {
	floating := cloudtest.Addresses("198.51.100.1", 21, "floating_ip")
	var all []string
	for _, a := range floating {
		all = append(all, a.Address.String())
	}
	n := node(t, cloudfake.NewHetzner(all), "1")
	n.Overflows("allows 20", floating[0], floating[1:]...)
	otherNetwork := cloudtest.Address("10.1.0.50", "alias_ip")
	n.Overflows("allows 5", cloudtest.Address("10.0.0.50", "alias_ip"), append(cloudtest.Addresses("10.0.0.51", 5, "alias_ip"), otherNetwork)...)
}

func TestThrottledAliasDoesNotHoldUpFloatingIP(t *testing.T) {
	f := cloudfake.NewHetzner([]string{"198.51.100.7"}, "10.0.0.50")
	both := []message.Address{cloudtest.Address("198.51.100.7", "floating_ip"), cloudtest.Address("10.0.0.50", "alias_ip")}
	n := node(t, f, "1")
	n.Ready("", both...)
	f.Set(cloudfake.Faults{ThrottleReads: true})
	if n.Own(1, both...).OK {
		t.Error("ensure has succeeded without the alias")
	}
	cloudtest.Holds(t, f, "1", "198.51.100.7")
}

func TestMoveSucceedsIfTheOldServerIsDeleted(t *testing.T) {
	f := cloudfake.NewHetzner(nil, "10.0.0.50")
	var posts atomic.Int32
	node(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && posts.Add(1) == 1 {
			r.URL.Path = "/servers/9/actions/change_alias_ips"
		}
		f.ServeHTTP(w, r)
	}), "1").Takes(1, cloudtest.Address("10.0.0.50", "alias_ip"))
}

func TestFloatingIPIsUnassignedFirstIfHetznerDemandsIt(t *testing.T) {
	f := cloudfake.NewHetzner([]string{"198.51.100.7"})
	f.RefusesAssigned = true
	if _, err := provider(t, f).Ensure(t.Context(), []message.Address{cloudtest.Address("198.51.100.7", "floating_ip")}); err != nil {
		t.Error(err)
	}
	cloudtest.Holds(t, f, "1", "198.51.100.7")
}

func TestEachLookCostsOneRequest(t *testing.T) {
	f := cloudfake.NewHetzner([]string{"198.51.100.7"}, "10.0.0.50")
	var requests atomic.Int32
	url := cloudtest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		f.ServeHTTP(w, r)
	}))
	n := cloudtest.Start(t, cloud.Maker{New: hetzner.New}, cloudtest.WithFile(t, settings(url, "1")))
	for _, a := range []message.Address{cloudtest.Address("198.51.100.7", "floating_ip"), cloudtest.Address("10.0.0.50", "alias_ip")} {
		n.Takes(1, a)
		requests.Store(0)
		if n.Sees(true, a); requests.Load() != 1 {
			t.Errorf("%v: %d requests", a.Words, requests.Load())
		}
	}
}
