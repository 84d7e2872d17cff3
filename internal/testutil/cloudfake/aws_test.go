//go:build nightly

package cloudfake

import (
	"encoding/json"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"
)

// TestAWSClient has Amazon's own client understand the fake, and the fake it.
func TestAWSClient(t *testing.T) {
	fake := NewAWS(netip.MustParsePrefix("10.0.0.0/24"),
		Machine{"lb1", "02:00:00:00:00:01", netip.MustParseAddr("10.0.0.1")}, Machine{"lb2", "02:00:00:00:00:02", netip.MustParseAddr("10.0.0.2")})
	server := httptest.NewServer(fake)
	defer server.Close()
	for _, step := range []struct{ command, query, want string }{
		{"assign-private-ip-addresses --network-interface-id eni-lb2 --private-ip-addresses 10.0.0.50 --allow-reassignment", "", ""},
		{"assign-ipv6-addresses --network-interface-id eni-lb2 --ipv6-addresses 2001:db8::50", "NetworkInterfaceId", `"eni-lb2"`},
		{"describe-network-interfaces --filters Name=subnet-id,Values=subnet-1 Name=addresses.private-ip-address,Values=10.0.0.50",
			"NetworkInterfaces[].[NetworkInterfaceId,SourceDestCheck,PrivateIpAddresses[].PrivateIpAddress,Ipv6Addresses[].Ipv6Address]",
			`[["eni-lb2", false, ["10.0.0.2", "10.0.0.50"], ["2001:db8::50"]]]`},
		{"assign-private-ip-addresses --network-interface-id eni-lb1 --private-ip-addresses 10.0.0.50 --no-allow-reassignment", "", "InvalidParameterValue"},
		{"unassign-ipv6-addresses --network-interface-id eni-lb2 --ipv6-addresses 2001:db8::50", "", ""},
		{"associate-address --allocation-id eipalloc-1 --network-interface-id eni-lb1 --allow-reassociation", "", ""},
		{"describe-addresses --allocation-ids eipalloc-1", "Addresses[].[PublicIp,NetworkInterfaceId,PrivateIpAddress]", `[["198.51.100.7", "eni-lb1", "10.0.0.1"]]`},
		{"create-route --route-table-id rtb-1 --destination-cidr-block 172.31.255.10/32 --network-interface-id eni-lb1", "Return", "true"},
		{"describe-route-tables --route-table-ids rtb-1", "RouteTables[].Routes[].[DestinationCidrBlock,NetworkInterfaceId]",
			`[["10.0.0.0/24", null], ["172.31.255.10/32", "eni-lb1"]]`},
	} {
		args := append([]string{"ec2", "--endpoint-url", server.URL, "--region", "eu-west-1", "--output", "json"}, strings.Fields(step.command)...)
		if step.query != "" {
			args = append(args, "--query", step.query)
		}
		cmd := exec.Command("aws", args...)
		cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=AKIATEST", "AWS_SECRET_ACCESS_KEY=secret", "AWS_MAX_ATTEMPTS=1", "AWS_PAGER=")
		out, err := cmd.CombinedOutput()
		var got, want any
		if step.query != "" {
			if json.Unmarshal(out, &got) != nil || json.Unmarshal([]byte(step.want), &want) != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("aws %s: %s, want %s", step.command, out, step.want)
			}
		} else if (err == nil) != (step.want == "") || !strings.Contains(string(out), step.want) {
			t.Errorf("aws %s: %v: %s, want %q", step.command, err, out, step.want)
		}
	}
}
