package robot

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func address(a string) message.Address {
	return message.Address{Address: netip.MustParseAddr(a), Words: []string{"failover_ip"}}
}

var maker = cloud.Maker{New: func(ctx context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	main := c.Profile // it has no use for one, so the test tells it by that which server it is on
	c.Profile = ""
	p, err := New(ctx, c, client)
	if err == nil {
		p.(*Provider).addresses = func() ([]net.Addr, error) {
			return []net.Addr{&net.IPNet{IP: net.ParseIP(main), Mask: net.CIDRMask(26, 32)}}, nil
		}
	}
	return p, err
}}

func TestMeetsTheProviderContract(t *testing.T) {
	cloudtest.Contract{
		Maker: maker, Scarce: true,
		New: func() cloudtest.World {
			return cloudfake.NewRobot([]string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}, "198.51.100.7", "198.51.100.8")
		},
		Address: address("198.51.100.7"), Self: "192.0.2.1", Next: "192.0.2.2",
		Settings: func(url, machine string) message.Cloud {
			return message.Cloud{Endpoint: url, Profile: machine, Credentials: "user:password\n"}
		},
	}.Check(t)
}

// After three failed logins the webservice refuses this address for ten minutes.
func TestRefusedCredentialsAreNotSentAgain(t *testing.T) {
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked++
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer server.Close()
	p := &Provider{client: server.Client(), endpoint: server.URL, addresses: net.InterfaceAddrs}
	for range 3 {
		if err := p.Preflight(t.Context(), []message.Address{address("198.51.100.7")}, nil); err == nil {
			t.Error("there was no error")
		}
	}
	if asked != 1 {
		t.Errorf("they were sent %d times", asked)
	}
}

func TestFailoverSubnetContainsAddress(t *testing.T) {
	for _, tt := range []struct {
		f    failover
		a    string
		want bool
	}{
		{failover{IP: "198.51.100.7", Netmask: "255.255.255.255"}, "198.51.100.7", true},
		{failover{IP: "198.51.100.7", Netmask: "255.255.255.255"}, "198.51.100.8", false},
		{failover{IP: "198.51.100.7"}, "198.51.100.8", false},
		{failover{IP: "198.51.100.8", Netmask: "255.255.255.248"}, "198.51.100.15", true},
		{failover{IP: "2001:db8:1::", Netmask: "ffff:ffff:ffff:ffff::"}, "2001:db8:1::7", true},
		{failover{IP: "2001:db8:1::", Netmask: "ffff:ffff:ffff:ffff::"}, "2001:db8:2::7", false},
	} {
		if got := tt.f.has(netip.MustParseAddr(tt.a)); got != tt.want {
			t.Errorf("%+v has %s: %v", tt.f, tt.a, got)
		}
	}
}

func TestPollingStaysWithinTheQuota(t *testing.T) {
	f := cloudfake.NewRobot([]string{"192.0.2.1", "192.0.2.2"}, "198.51.100.7", "198.51.100.8")
	n := cloudtest.Start(t, maker, cloudtest.WithFile(t, message.Cloud{Endpoint: cloudtest.Serve(t, f), Profile: "192.0.2.1", Credentials: "user:password"}))
	for range 60 {
		n.Ready("", address("198.51.100.7"))
		n.Sees(false, address("198.51.100.8"))
	}
	n.Takes(1, address("198.51.100.8"))
	n.Sees(true, address("198.51.100.8"))
}

func TestWarnsBeforeTheSwitchesRunOut(t *testing.T) {
	f, ip := cloudfake.NewRobot([]string{"192.0.2.1", "192.0.2.2"}, "198.51.100.7"), address("198.51.100.7")
	url := cloudtest.Serve(t, f)
	start := func(main string) *cloudtest.Node {
		return cloudtest.Start(t, maker, cloudtest.WithFile(t, message.Cloud{Endpoint: url, Profile: main, Credentials: "user:password"}))
	}
	a, b := start("192.0.2.1"), start("192.0.2.2")
	for epoch := range uint64(15) {
		a.Ready("", ip)
		a.Takes(2*epoch+1, ip)
		b.Takes(2*epoch+2, ip)
	}
	a.Ready("allows 50", ip)
	f.Set(cloudfake.Faults{Lose: 1})
	if failed := a.Own(40, ip); failed.OK || failed.Error.RetryAfterMS < 120_000 {
		t.Errorf("retries would use up the rest: %+v", failed.Error)
	}
}
