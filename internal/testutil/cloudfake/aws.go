package cloudfake

import (
	"encoding/xml"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// AWS is a subnet of Amazon VPC, as its API of 2016-11-15 has it, with the metadata of the machine
// that the query names: ?machine=NAME.
type AWS struct {
	Cloud
	subnet   netip.Prefix
	machines []*awsMachine
	elastic  map[string]*awsElastic       // by allocation
	tables   map[string]map[string]string // to the interface, by route table and destination
	implicit bool

	// Moved is called when an address is delivered to another machine; nil: it is not.
	Moved func(a netip.Addr, to string)
}

// A Machine is one in a fake cloud. Its network interface has this MAC and address.
type Machine struct {
	Name    string
	MAC     string
	Address netip.Addr
	// Public is a public address that the cloud gave the machine at its start, or "".
	Public string
	// Zone is the availability zone on Azure or Google Cloud, or "".
	Zone string
}

type awsMachine struct {
	Machine
	addresses []netip.Addr // without the machine's own
	pending   int          // so often one has to ask the metadata until they have them
	arrives   time.Time    // and they have them no sooner
}

func (m *awsMachine) nic() string { return "eni-" + m.Name }

type awsElastic struct{ public, association, nic, private string }

// NewAWS returns a subnet with these machines, the elastic addresses 198.51.100.7 (eipalloc-1) and
// 198.51.100.9 (eipalloc-2), and the route tables rtb-1 and rtb-2, in the region eu-west-1. The subnet
// itself uses rtb-2. The main table is rtb-main.
func NewAWS(subnet netip.Prefix, machines ...Machine) *AWS {
	c := &AWS{
		subnet:  subnet,
		elastic: map[string]*awsElastic{"eipalloc-1": {public: "198.51.100.7"}, "eipalloc-2": {public: "198.51.100.9"}},
		tables:  map[string]map[string]string{"rtb-1": {}, "rtb-2": {}, "rtb-main": {}},
	}
	for _, m := range machines {
		c.machines = append(c.machines, &awsMachine{Machine: m})
	}
	c.metadata = "/latest/"
	c.fail = awsFailed
	c.reads = func(r *http.Request) bool {
		return strings.HasPrefix(r.FormValue("Action"), "Describe") || r.FormValue("DryRun") == "true"
	}
	c.busy = awsFailed(http.StatusBadRequest, "IncorrectState", "The resource is in an incorrect state for the request.")
	c.throttled = awsFailed(http.StatusServiceUnavailable, "RequestLimitExceeded", "Request limit exceeded.")
	c.handle("PUT /latest/api/token", func(*http.Request) answer {
		a := text(http.StatusOK, "token")
		a.header = http.Header{"X-Aws-Ec2-Metadata-Token-Ttl-Seconds": {"21600"}}
		return a
	})
	c.handle("GET /latest/{item...}", c.tell)
	c.handle("POST /{$}", c.act)
	return c
}

func awsFailed(status int, code, why string) answer {
	return text(status, element("Response", object{"Errors": object{"Error": object{"Code": code, "Message": why}}, "RequestID": "1"}))
}

// element is v as the API writes it: the entries of a list are called item.
func element(name string, v any) string {
	var b strings.Builder
	switch v := v.(type) {
	case object:
		for _, k := range slices.Sorted(maps.Keys(v)) {
			b.WriteString(element(k, v[k]))
		}
	case []object:
		for _, o := range v {
			b.WriteString(element("item", o))
		}
	default:
		_ = xml.EscapeText(&b, fmt.Append(nil, v))
	}
	return "<" + name + ">" + b.String() + "</" + name + ">"
}

// tell answers what a machine asks for itself.
func (c *AWS) tell(r *http.Request) answer {
	i := slices.IndexFunc(c.machines, func(m *awsMachine) bool { return m.Name == r.FormValue("machine") })
	if i < 0 || r.Header.Get("X-Aws-Ec2-Metadata-Token") != "token" {
		return answer{status: http.StatusUnauthorized}
	}
	m := c.machines[i]
	item := strings.TrimPrefix(r.PathValue("item"), "meta-data/")
	switch strings.TrimPrefix(item, "network/interfaces/macs/"+m.MAC+"/") {
	case "placement/region":
		return text(http.StatusOK, "eu-west-1")
	case "services/domain":
		return text(http.StatusOK, "amazonaws.com")
	case "iam/security-credentials/":
		return text(http.StatusOK, "raftvip")
	case "iam/security-credentials/raftvip":
		return text(http.StatusOK, `{"Code": "Success", "AccessKeyId": "AKIA`+m.Name+`", "SecretAccessKey": "secret", "Token": "session", "Expiration": "2099-01-01T00:00:00Z"}`)
	case "instance-type":
		return text(http.StatusOK, "t3.small")
	case "mac":
		return text(http.StatusOK, m.MAC)
	case "interface-id":
		return text(http.StatusOK, m.nic())
	case "subnet-id":
		return text(http.StatusOK, "subnet-1")
	case "subnet-ipv4-cidr-block":
		return text(http.StatusOK, c.subnet.String())
	case "subnet-ipv6-cidr-blocks":
		return text(http.StatusOK, "2001:db8::/64")
	case "local-ipv4s", "ipv6s":
		shown := append([]netip.Addr{m.Address}, m.addresses...)
		if m.pending != 0 {
			m.pending--
			shown = shown[:1]
		}
		if time.Now().Before(m.arrives) {
			shown = shown[:1]
		}
		var all []string
		for _, a := range shown {
			if a.Is6() == strings.HasSuffix(item, "ipv6s") {
				all = append(all, a.String())
			}
		}
		if all == nil {
			break // an item that is not set is 404: "Instance metadata categories" in the EC2 user guide
		}
		return text(http.StatusOK, strings.Join(all, "\n"))
	}
	return answer{status: http.StatusNotFound}
}

// act carries out an action of the API.
func (c *AWS) act(r *http.Request) answer {
	if a := r.Header.Get("Authorization"); !strings.HasPrefix(a, "AWS4-HMAC-SHA256 Credential=") || !strings.Contains(a, "/eu-west-1/ec2/aws4_request") {
		return awsFailed(http.StatusUnauthorized, "AuthFailure", "AWS was not able to validate the provided access credentials")
	}
	action := r.FormValue("Action")
	do, known := map[string]func(*http.Request) (object, *awsError){
		"DescribeNetworkInterfaces": c.interfaces, "DescribeAddresses": c.addresses, "DescribeRouteTables": c.routeTables,
		"AssignPrivateIpAddresses": c.assign, "AssignIpv6Addresses": c.assign,
		"UnassignPrivateIpAddresses": c.unassign, "UnassignIpv6Addresses": c.unassign,
		"AssociateAddress": c.associate, "DisassociateAddress": c.disassociate,
		"ReplaceRoute": c.route, "CreateRoute": c.route, "DescribeInstanceTypes": instanceTypes,
	}[action]
	if !known {
		return awsFailed(http.StatusBadRequest, "InvalidAction", "The action "+action+" is not valid for this web service.")
	}
	if action == c.faults.Forbid {
		return awsFailed(http.StatusForbidden, "UnauthorizedOperation", "You are not authorized to perform: ec2:"+action)
	}
	for name := range r.PostForm {
		if name, _, _ = strings.Cut(name, "."); name != "Action" && name != "Version" && !slices.Contains(awsParameters[action], name) {
			return awsFailed(http.StatusBadRequest, "UnknownParameter", "The parameter "+name+" is not recognized")
		}
	}
	out, err := do(r)
	if err != nil {
		return awsFailed(http.StatusBadRequest, err.code, err.text)
	}
	out["requestId"] = "1"
	return text(http.StatusOK, element(action+"Response", out))
}

// awsParameters are those that the fake accepts. TestAWSParametersAreChecked compares them with Amazon's model.
var awsParameters = map[string][]string{
	"DescribeNetworkInterfaces":  {"Filter", "NetworkInterfaceId"},
	"DescribeAddresses":          {"AllocationId"},
	"DescribeRouteTables":        {"RouteTableId", "Filter"},
	"DescribeInstanceTypes":      {"InstanceType"},
	"AssignPrivateIpAddresses":   {"NetworkInterfaceId", "PrivateIpAddress", "AllowReassignment"},
	"UnassignPrivateIpAddresses": {"NetworkInterfaceId", "PrivateIpAddress"},
	"AssignIpv6Addresses":        {"NetworkInterfaceId", "Ipv6Addresses"},
	"UnassignIpv6Addresses":      {"NetworkInterfaceId", "Ipv6Addresses"},
	"AssociateAddress":           {"AllocationId", "NetworkInterfaceId", "PrivateIpAddress", "AllowReassociation", "DryRun"},
	"DisassociateAddress":        {"AssociationId", "DryRun"},
	"CreateRoute":                {"RouteTableId", "NetworkInterfaceId", "DestinationCidrBlock", "DestinationIpv6CidrBlock", "DryRun"},
	"ReplaceRoute":               {"RouteTableId", "NetworkInterfaceId", "DestinationCidrBlock", "DestinationIpv6CidrBlock", "DryRun"},
}

func instanceTypes(*http.Request) (object, *awsError) {
	return object{"instanceTypeSet": []object{{"networkInfo": object{"ipv4AddressesPerInterface": 4, "ipv6AddressesPerInterface": 4}}}}, nil
}

type awsError struct{ code, text string }

var errDryRun = &awsError{"DryRunOperation", "Request would have succeeded, but DryRun flag is set."}

// list has the values of Name.1, Name.2 and so on.
func list(r *http.Request, name string) []string {
	var all []string
	for i := 1; r.FormValue(name+"."+strconv.Itoa(i)) != ""; i++ {
		all = append(all, r.FormValue(name+"."+strconv.Itoa(i)))
	}
	return all
}

func (c *AWS) machine(nic string) (*awsMachine, *awsError) {
	i := slices.IndexFunc(c.machines, func(m *awsMachine) bool { return m.nic() == nic })
	if i < 0 {
		return nil, &awsError{"InvalidNetworkInterfaceID.NotFound", "The networkInterface ID '" + nic + "' does not exist"}
	}
	return c.machines[i], nil
}

func (c *AWS) interfaces(r *http.Request) (object, *awsError) {
	var wanted []string // of the filter for addresses
	for i := 1; r.FormValue(fmt.Sprintf("Filter.%d.Name", i)) != ""; i++ {
		if strings.Contains(r.FormValue(fmt.Sprintf("Filter.%d.Name", i)), "address") {
			wanted = list(r, fmt.Sprintf("Filter.%d.Value", i))
		}
	}
	ids := list(r, "NetworkInterfaceId")
	all := []object{}
	for _, m := range c.machines {
		v4 := []object{c.private(m, m.Address)}
		v6 := []object{}
		asked := wanted == nil || slices.Contains(wanted, m.Address.String())
		for _, a := range m.addresses {
			asked = asked || slices.Contains(wanted, a.String())
			if a.Is4() {
				v4 = append(v4, c.private(m, a))
			} else {
				v6 = append(v6, object{"ipv6Address": a})
			}
		}
		if asked && (ids == nil || slices.Contains(ids, m.nic())) {
			all = append(all, object{"networkInterfaceId": m.nic(), "subnetId": "subnet-1", "macAddress": m.MAC, "sourceDestCheck": false,
				"privateIpAddress": m.Address, "privateIpAddressesSet": v4, "ipv6AddressesSet": v6})
		}
	}
	return object{"networkInterfaceSet": all}, nil
}

// assign serves both families. Only for IPv4 may an address be taken from another interface.
func (c *AWS) assign(r *http.Request) (object, *awsError) {
	m, err := c.machine(r.FormValue("NetworkInterfaceId"))
	if err != nil {
		return nil, err
	}
	var all []netip.Addr
	for _, s := range append(list(r, "PrivateIpAddress"), list(r, "Ipv6Addresses")...) {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Is4() && !c.subnet.Contains(a) {
			return nil, &awsError{"InvalidParameterValue", "invalid value for parameter address: " + s}
		}
		if a == c.subnet.Addr() || s == "2001:db8::" { // Amazon reserves the first addresses of a subnet
			return nil, &awsError{"InvalidParameterValue", "Address is in subnet's reserved address range"}
		}
		all = append(all, a)
	}
	for _, a := range all {
		for _, other := range c.machines {
			has := slices.Contains(other.addresses, a)
			if a == other.Address || has && other != m && r.FormValue("AllowReassignment") != "true" {
				return nil, &awsError{"InvalidParameterValue", "Some addresses are already assigned: " + a.String()}
			}
		}
	}
	for _, a := range all {
		if !c.faults.Abort {
			c.reassign(m.Name, a)
		}
	}
	m.pending, m.arrives = c.faults.Steps, time.Now().Add(c.faults.Delay)
	return object{"return": true, "networkInterfaceId": m.nic()}, nil
}

// Reassign moves a private address as the console would. The machine "" unassigns it.
func (c *AWS) Reassign(machine string, a netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reassign(machine, a)
}

func (c *AWS) reassign(machine string, a netip.Addr) {
	for _, m := range c.machines {
		m.addresses = slices.DeleteFunc(m.addresses, func(has netip.Addr) bool { return has == a })
		if m.Name == machine {
			m.addresses = append(m.addresses, a)
			c.moved(a, m.nic())
		}
	}
}

func (c *AWS) unassign(r *http.Request) (object, *awsError) {
	m, err := c.machine(r.FormValue("NetworkInterfaceId"))
	if err != nil {
		return nil, err
	}
	for _, s := range append(list(r, "PrivateIpAddress"), list(r, "Ipv6Addresses")...) {
		i := slices.IndexFunc(m.addresses, func(a netip.Addr) bool { return a.String() == s })
		if i < 0 {
			return nil, &awsError{"InvalidParameterValue", "Some addresses are not assigned to the interface: " + s}
		}
		m.addresses = slices.Delete(m.addresses, i, i+1)
		for _, e := range c.elastic { // "Multiple IP addresses" in the EC2 user guide
			if e.private == s {
				*e = awsElastic{public: e.public}
			}
		}
	}
	return object{"return": true, "networkInterfaceId": m.nic()}, nil
}

func (c *AWS) moved(a netip.Addr, nic string) {
	if c.Moved != nil {
		c.Moved(a, strings.TrimPrefix(nic, "eni-"))
	}
}
