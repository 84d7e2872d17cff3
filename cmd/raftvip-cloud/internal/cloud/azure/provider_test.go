package azure_test

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestContract(t *testing.T) {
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
func TestRestOfInterfaceStays(t *testing.T) {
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

func TestServicePrincipal(t *testing.T) {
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

func TestFaults(t *testing.T) {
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
