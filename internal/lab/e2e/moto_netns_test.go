//go:build nightly

package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A moto is a fake of EC2 that others have written, so it checks the driver's requests independently.
type moto struct {
	t    *testing.T
	host *netlab.Host
	url  string
}

func startMoto(t *testing.T, on *netlab.Host) moto {
	address := on.Addr4(netlab.Front).String()
	get[*netlab.Proc](t)(on.Start(netlab.Cmd{Name: "moto", Args: []string{
		"env", "-i", "AWS_EC2_METADATA_DISABLED=true", "MOTO_EC2_LOAD_DEFAULT_AMIS=false", get[string](t)(exec.LookPath("moto_server")), "-H", address, "-p", "5000",
	}}))
	return moto{t, on, "http://" + address + ":5000"}
}

// ask sends an action, and returns the text of the first element with a name, or "".
func (m moto) ask(action, element string) string {
	m.t.Helper()
	answer := get[string](m.t)(m.host.Exec(m.t.Context(), "curl", "-sS", "--fail-with-body", "--noproxy", "*", "--retry", "7", "--retry-connrefused",
		"-H", "Authorization: AWS4-HMAC-SHA256 Credential=test/20260101/eu-west-1/ec2/aws4_request", "-d", "Version=2016-11-15&Action="+action, m.url))
	return strings.TrimPrefix(regexp.MustCompile("<"+element+">[^<]+").FindString(answer), "<"+element+">")
}

// moto cannot reassign private addresses, so that way is left out.
func TestMotoAcceptsTheDriversRequests(t *testing.T) {
	p := newCloudPair(t, CloudOptions{Provider: "aws", VIP: vip4, Bits: 24})
	m, block := startMoto(t, p.Router), fmt.Sprintf("&CidrBlock=%v/24", p.Lab.VIP4(0))
	vpc := "&VpcId=" + m.ask("CreateVpc"+block, "vpcId")
	subnet, table := m.ask("CreateSubnet"+vpc+block, "subnetId"), m.ask("CreateRouteTable"+vpc, "routeTableId")
	instance := fmt.Sprintf("vrrp_instance WEB {\n interface eth0\n virtual_ipaddress {\n %[2]s/32 dev lo announce cloud aws elastic_ip %[1]s\n"+
		" 192.0.2.10/32 dev lo announce cloud aws route %[3]s\n }\n}\n", m.ask("AllocateAddress&Domain=vpc&Address="+publicVIP.String(), "allocationId"), publicVIP, table)
	interfaces := make(map[string]string) // moto's IDs by those of our fake
	for _, n := range p.Nodes {
		id := m.ask(fmt.Sprintf("CreateNetworkInterface&SubnetId=%s&PrivateIpAddress=%v", subnet, n.Host.Addr4(netlab.Front)), "networkInterfaceId")
		m.ask("ModifyNetworkInterfaceAttribute&SourceDestCheck.Value=false&NetworkInterfaceId="+id, "return")
		interfaces["eni-"+n.Host.Name()] = id
		get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("cloud aws {\n driver aws\n fencing provider\n endpoint %s\n metadata http://%v:8080?machine=%s\n}\n%s",
			m.url, p.Router.Addr4(netlab.Front), n.Host.Name(), instance)))
	}
	serveBackend(t, p.Router, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // moto has no metadata for interfaces
		if strings.HasSuffix(r.URL.Path, "/interface-id") {
			fmt.Fprint(w, interfaces["eni-"+r.FormValue("machine")])
		} else {
			p.Fake.ServeHTTP(w, r)
		}
	}))
	must(t, p.Found(bounded(t, 2*time.Minute)))
	for _, to := range []*Node{p.b, p.a} {
		statusSays(t, to, "healthy", "")
		run(t, to, "transfer")
		for _, read := range []string{"DescribeAddresses", "DescribeRouteTables&RouteTableId.1=" + table} {
			if got, want := m.ask(read, "networkInterfaceId"), interfaces["eni-"+to.Host.Name()]; got != want {
				t.Errorf("%s after the transfer to %s: %q, want %s", read, to.Name, got, want)
			}
		}
	}
}
