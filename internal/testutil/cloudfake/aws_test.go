//go:build nightly

package cloudfake

import (
	"cmp"
	"encoding/json"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestAWSClientWorksWithTheFake has Amazon's own client understand the fake, and the fake it.
func TestAWSClientWorksWithTheFake(t *testing.T) {
	fake := NewAWS(netip.MustParsePrefix("10.0.0.0/24"),
		Machine{Name: "lb1", MAC: "02:00:00:00:00:01", Address: netip.MustParseAddr("10.0.0.1")}, Machine{Name: "lb2", MAC: "02:00:00:00:00:02", Address: netip.MustParseAddr("10.0.0.2")})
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
		{"describe-network-interfaces --network-interface-ids eni-lb1", "NetworkInterfaces[].PrivateIpAddresses[].[Primary,Association.AllocationId]", `[[true, "eipalloc-1"]]`},
		{"describe-instance-types --instance-types t3.small", "InstanceTypes[].NetworkInfo.[Ipv4AddressesPerInterface,Ipv6AddressesPerInterface]", `[[4, 4]]`},
		{"describe-route-tables --route-table-ids rtb-2", "RouteTables[].Associations[].SubnetId", `["subnet-1"]`},
		{"create-route --route-table-id rtb-1 --destination-cidr-block 172.31.255.10/32 --network-interface-id eni-lb1", "Return", "true"},
		{"describe-route-tables --route-table-ids rtb-1", "RouteTables[].Routes[].[DestinationCidrBlock,NetworkInterfaceId]",
			`[["10.0.0.0/24", null], ["172.31.255.10/32", "eni-lb1"]]`},
	} {
		args := append([]string{"ec2", "--endpoint-url", server.URL, "--region", "eu-west-1", "--output", "json"}, strings.Fields(step.command)...)
		if step.query != "" {
			args = append(args, "--query", step.query)
		}
		cmd := exec.Command("aws", args...)
		cmd.Env = append(os.Environ(), "AWS_ACCESS_KEY_ID=AKIATEST", "AWS_SECRET_ACCESS_KEY=secret", "AWS_MAX_ATTEMPTS=1", "AWS_PAGER=", "AWS_EC2_METADATA_DISABLED=true")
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

// The fake refuses other parameters, so this checks all that the driver sends.
func TestAWSParametersAreChecked(t *testing.T) {
	text, err := os.ReadFile("/usr/lib/python3/dist-packages/awscli/botocore/data/ec2/2016-11-15/service-2.json")
	if err != nil {
		t.Fatal(err)
	}
	var model struct {
		Shapes map[string]struct {
			Members map[string]struct{ QueryName, LocationName string }
		}
	}
	if err := json.Unmarshal(text, &model); err != nil {
		t.Fatal(err)
	}
	for action, parameters := range awsParameters {
		var known []string
		for name, m := range model.Shapes[action+"Request"].Members {
			name = cmp.Or(m.QueryName, m.LocationName, name)
			known = append(known, strings.ToUpper(name[:1])+name[1:])
		}
		for _, p := range parameters {
			if !slices.Contains(known, p) {
				t.Errorf("%s has no parameter %s, only %v", action, p, known)
			}
		}
	}
}
