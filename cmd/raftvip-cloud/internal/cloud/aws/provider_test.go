package aws_test

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/aws"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

var (
	private = cloudtest.Address("10.0.0.50", "private_ip")
	six     = cloudtest.Address("2001:db8::50", "private_ip")
	elastic = cloudtest.Address("198.51.100.7", "elastic_ip", "eipalloc-1")
	routed  = cloudtest.Address("172.31.255.10", "route", "rtb-1", "rtb-2")
)

func settings(url, machine string) message.Cloud {
	return message.Cloud{Name: "eu", Endpoint: url, Metadata: url + "?machine=" + machine}
}

func strict(url, machine string) message.Cloud {
	s := settings(url, machine)
	s.Strict = true
	return s
}

// subnet has the machines lb1 and lb2. The second has these addresses, and one that must stay.
func subnet(all ...message.Address) *cloudfake.AWS {
	f := cloudfake.NewAWS(netip.MustParsePrefix("10.0.0.0/24"),
		cloudfake.Machine{Name: "lb1", MAC: "02:00:00:00:00:01", Address: netip.MustParseAddr("10.0.0.1")},
		cloudfake.Machine{Name: "lb2", MAC: "02:00:00:00:00:02", Address: netip.MustParseAddr("10.0.0.2")})
	f.Give("lb2", netip.MustParseAddr("10.0.0.60"))
	for _, a := range all {
		f.Give("lb2", a.Address)
	}
	return f
}

var maker = cloud.Maker{New: aws.New}

func TestMeetsTheProviderContract(t *testing.T) {
	for name, c := range map[string]cloudtest.Contract{
		"private address":         {Address: private, Settings: settings, Slow: true},
		"private address, strict": {Address: private, Settings: strict, Slow: true},
		"IPv6 address":            {Address: six, Settings: settings, Slow: true},
		"elastic address":         {Address: elastic, Settings: settings},
		"elastic address, strict": {Address: elastic, Settings: strict},
		"route":                   {Address: cloudtest.Address("172.31.255.10", "route", "rtb-1"), Settings: settings},
	} {
		c.Maker, c.Self, c.Next = maker, "lb1", "lb2"
		c.New = func() cloudtest.World { return subnet(c.Address) }
		t.Run(name, c.Check)
	}
}

// Both families, an elastic address and what it leads to come and go together.
func TestBothFamiliesAndElasticIPMoveTogether(t *testing.T) {
	all := []message.Address{cloudtest.Address("198.51.100.7", "elastic_ip", "eipalloc-1", "to", "10.0.0.50"), private, six, routed}
	f := subnet()
	url := cloudtest.Serve(t, f)
	lb1, lb2 := cloudtest.Start(t, maker, settings(url, "lb1")), cloudtest.Start(t, maker, settings(url, "lb2"))
	for i, to := range []*cloudtest.Node{lb1, lb2, lb1} {
		if a := to.Own(uint64(i+1), all...); !a.OK || !a.Changed {
			t.Fatalf("move %d: %+v, %v", i, a, a.Error)
		}
		if a := to.Own(uint64(i+1), all...); !a.OK || a.Changed {
			t.Errorf("once more: %+v, %v", a, a.Error)
		}
	}
	if a := lb2.Ask(message.Observe, all...); !a.OK || a.Here || a.Holder != "eni-lb1" {
		t.Errorf("the other machine sees %+v, %v", a, a.Error)
	}
}

func TestMisconfigurationsAreExplained(t *testing.T) {
	url := cloudtest.Serve(t, subnet())
	elsewhere := settings(url, "lb1")
	elsewhere.Region = "us-east-1"
	for name, tt := range map[string]struct {
		s     message.Cloud
		a     message.Address
		class message.Class
		text  string
	}{
		"unknown word":     {settings(url, "lb1"), cloudtest.Address("10.0.0.50", "secondary_ip"), message.Config, "must be private_ip, "},
		"unknown device":   {settings(url, "lb1"), message.Address{Address: private.Address, Device: "none0", Words: private.Words}, message.Config, "none0"},
		"other subnet":     {settings(url, "lb1"), cloudtest.Address("10.0.1.50", "private_ip"), message.Config, "10.0.1.50 is not in subnet subnet-1 (10.0.0.0/24)"},
		"other allocation": {settings(url, "lb1"), cloudtest.Address("198.51.100.8", "elastic_ip", "eipalloc-1"), message.Config, "eipalloc-1 is 198.51.100.7"},
		"no such table":    {settings(url, "lb1"), cloudtest.Address("172.31.255.10", "route", "rtb-9"), message.Config, "rtb-9"},
		"route, strict":    {strict(url, "lb1"), routed, message.Config, "fencing fast"},
		"other region":     {elsewhere, private, message.Auth, "AuthFailure"},
	} {
		t.Run(name, func(t *testing.T) {
			a := cloudtest.Start(t, maker, tt.s).Ask(message.Preflight, tt.a)
			if a.OK || a.Error.Class != tt.class || !strings.Contains(a.Error.Text, tt.text) {
				t.Errorf("%+v", a.Error)
			}
		})
	}
}

// A profile with a key, in a file that others cannot read.
func TestCredentialsFile(t *testing.T) {
	s := settings(cloudtest.Serve(t, subnet()), "lb1")
	s.Credentials, s.Profile = filepath.Join(t.TempDir(), "aws"), "vips"
	if err := os.WriteFile(s.Credentials, []byte("[default]\naws_access_key_id = AKIA1\n\n[vips]\naws_access_key_id = AKIA2\naws_secret_access_key = secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if a := cloudtest.Start(t, maker, s).Ask(message.Preflight, private); !a.OK {
		t.Error(a.Error)
	}
	if err := os.Chmod(s.Credentials, 0o644); err != nil {
		t.Fatal(err)
	}
	if a := cloudtest.Start(t, maker, s).Ask(message.Preflight, private); a.OK || a.Error.Class != message.Config || strings.Contains(a.Error.Text, "secret") {
		t.Errorf("readable for all: %+v", a)
	}
}

func nodes(t *testing.T, f http.Handler) (lb1, lb2 *cloudtest.Node) {
	at := cloudtest.Serve(t, f)
	return cloudtest.Start(t, maker, settings(at, "lb1")), cloudtest.Start(t, maker, settings(at, "lb2"))
}

func TestOwnElasticIPStays(t *testing.T) {
	f := subnet(elastic)
	lb1, lb2 := nodes(t, f)
	own := cloudtest.Address("198.51.100.9", "elastic_ip", "eipalloc-2")
	lb2.Refuses(message.Config, "same private address", own, elastic)
	lb1.Takes(1, own)
	lb1.Refuses(message.Config, "would displace 198.51.100.9", elastic)
	if lb1.Own(1, elastic).OK {
		t.Error("ensure has succeeded")
	}
	f.Set(cloudfake.Faults{ThrottleReads: true})
	restarted, _ := nodes(t, f)
	if lb1.Own(1, elastic).OK || restarted.Own(1, elastic).OK {
		t.Error("ensure has succeeded while reads are throttled")
	}
	f.Set(cloudfake.Faults{})
	lb1.Takes(1, private, cloudtest.Address("198.51.100.7", "elastic_ip", "eipalloc-1", "to", "10.0.0.50"))
	cloudtest.Holds(t, f, "lb1", "198.51.100.7", "198.51.100.9")
}

func TestAutomaticPublicAddress(t *testing.T) {
	lb1, _ := nodes(t, cloudfake.NewAWS(netip.MustParsePrefix("10.0.0.0/24"),
		cloudfake.Machine{Name: "lb1", MAC: "02:00:00:00:00:01", Address: netip.MustParseAddr("10.0.0.1"), Public: "203.0.113.1"}))
	lb1.Ready("203.0.113.1", elastic)
}

func TestPreflightChecksPrivateAddressLimits(t *testing.T) {
	f := subnet()
	lb1, lb2 := nodes(t, f)
	lb1.Refuses(message.Config, "primary address", cloudtest.Address("10.0.0.2", "private_ip"))
	three := []message.Address{private, cloudtest.Address("10.0.0.51", "private_ip"), cloudtest.Address("10.0.0.52", "private_ip"), six}
	lb1.Takes(1, three...)
	lb1.Ready("", three...)
	lb2.Refuses(message.Config, "t3.small allows 4", three...)
	f.Set(cloudfake.Faults{Forbid: "DescribeInstanceTypes"}) // as the policy of the first release does
	lb1.Ready("ec2:DescribeInstanceTypes", private)
}

func TestPreflightChecksPermissionsOfLaterMoves(t *testing.T) {
	f := subnet(elastic)
	lb1, _ := nodes(t, f)
	f.Set(cloudfake.Faults{Forbid: "ReplaceRoute"})
	lb1.Refuses(message.Auth, "ec2:ReplaceRoute", routed)
	lb1.Takes(1, routed)
	f.Set(cloudfake.Faults{Forbid: "CreateRoute"})
	lb1.Ready("ec2:CreateRoute", routed)
	f.Set(cloudfake.Faults{Forbid: "DisassociateAddress"})
	cloudtest.Start(t, maker, strict(cloudtest.Serve(t, f), "lb1")).Refuses(message.Auth, "ec2:DisassociateAddress", elastic)
}

func TestEnsureWaitsUntilTheAddressIsDelivered(t *testing.T) {
	f := subnet()
	lb1, _ := nodes(t, f)
	f.Set(cloudfake.Faults{Steps: -1})
	for range 2 {
		if lb1.OwnWithin(300*time.Millisecond, private).OK {
			t.Fatal("ensure has succeeded before the metadata has the address")
		}
	}
	lb1.Sees(false, private)
}

func TestDefaultRouteMoves(t *testing.T) {
	f := subnet()
	lb1, lb2 := nodes(t, f)
	nat := cloudtest.Address("172.31.255.10", "route", "rtb-1", "destination", "0.0.0.0/0")
	lb1.Ready("", nat)
	lb1.Takes(1, nat)
	lb2.Takes(2, nat)
	lb2.Sees(true, nat)
	cloudtest.Holds(t, f, "lb2", "0.0.0.0/0")
	lb1.Ready("own traffic", cloudtest.Address("172.31.255.10", "route", "rtb-2", "destination", "0.0.0.0/0"))
}

func TestNodesOwnWayOutIsNotReplaced(t *testing.T) {
	nat := cloudtest.Address("172.31.255.10", "route", "rtb-main", "destination", "0.0.0.0/0")
	lb1, _ := nodes(t, subnet())
	lb1.Ready("", nat) // the nodes' subnet has a table of its own

	f := subnet()
	f.UseMainTable()
	lb1, lb2 := nodes(t, f)
	lb1.Refuses(message.Config, "own way out (igw-1)", nat)
	lb1.Takes(1, nat) // as the operator would by hand
	lb2.Ready("own traffic", nat)
}

// TestMain sets a proxy that refuses everything. Go reads the variable only once.
func TestMain(m *testing.M) {
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	os.Setenv("HTTP_PROXY", proxy.URL)
	os.Setenv("NO_PROXY", "localhost")
	m.Run()
}

func TestMetadataBypassesTheProxy(t *testing.T) {
	s := settings(cloudtest.Serve(t, subnet()), "lb1")
	// This reaches the same listener, but Go does not exempt it from the proxy.
	s.Metadata = strings.Replace(s.Metadata, "127.0.0.1", "0.0.0.0", 1)
	cloudtest.Start(t, maker, s).Ready("", private)
}

func TestAddressLimitsCountAllInstances(t *testing.T) {
	lb1, _ := nodes(t, subnet())
	others := cloudtest.Addresses("10.0.0.51", 3, "private_ip")
	others[0].Device = "" // another name of the same interface
	lb1.Overflows("t3.small allows 4", private, append(others, six, routed)...)
	lb1.Overflows("same private address", elastic, cloudtest.Address("198.51.100.9", "elastic_ip", "eipalloc-2"))
	lb1.Overflows("same private address", elastic, cloudtest.Address("198.51.100.9", "elastic_ip", "eipalloc-2", "to", "10.0.0.1"))
}

func TestPermissionsForPrivateAddresses(t *testing.T) {
	f := subnet(private, six)
	fast, _ := nodes(t, f)
	fenced := cloudtest.Start(t, maker, strict(cloudtest.Serve(t, f), "lb1"))
	for _, action := range []string{"AssignPrivateIpAddresses", "AssignIpv6Addresses", "UnassignIpv6Addresses", "UnassignPrivateIpAddresses"} {
		f.Set(cloudfake.Faults{Forbid: action})
		fenced.Refuses(message.Auth, "ec2:"+action, private, six)
	}
	fast.Ready("", private, six) // it never unassigns an IPv4 address
	if f.Changes() != 0 {
		t.Errorf("preflight has made %d changes", f.Changes())
	}
}

func TestFirstRouteIsCreatedWhileReadsAreThrottled(t *testing.T) {
	f := subnet()
	lb1, _ := nodes(t, f)
	f.Set(cloudfake.Faults{ThrottleReads: true})
	if a := lb1.OwnWithin(10*time.Second, routed); !a.OK {
		t.Error(a.Error)
	}
	cloudtest.Holds(t, f, "lb1", "172.31.255.10")
}

// "Multiple IP addresses" in the EC2 user guide: unassigning an address disassociates its elastic IP.
func TestStrictFencingKeepsTheElasticIP(t *testing.T) {
	f := subnet()
	fast, lb2 := nodes(t, f)
	public := cloudtest.Address("198.51.100.7", "elastic_ip", "eipalloc-1", "to", "10.0.0.50")
	lb2.Takes(1, private, public)
	fast.Ready("", private)
	fenced := cloudtest.Start(t, maker, strict(cloudtest.Serve(t, f), "lb1"))
	fenced.Refuses(message.Config, "elastic_ip eipalloc-1 to 10.0.0.50", private)
	fenced.Ready("", private, public)
	f.Set(cloudfake.Faults{ThrottleReads: true})
	fenced.Takes(2, private, public)
	cloudtest.Holds(t, f, "lb1", "10.0.0.50", "198.51.100.7")
}
