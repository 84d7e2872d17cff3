package cloudfake

import (
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// addresses tells of elastic addresses.
func (c *AWS) addresses(r *http.Request) (object, *awsError) {
	all := []object{}
	for _, id := range list(r, "AllocationId") {
		e, ok := c.elastic[id]
		if !ok {
			return nil, &awsError{"InvalidAllocationID.NotFound", "The allocation ID '" + id + "' does not exist"}
		}
		o := object{"allocationId": id, "publicIp": e.public, "domain": "vpc"}
		if e.association != "" {
			maps.Copy(o, object{"associationId": e.association, "networkInterfaceId": e.nic, "privateIpAddress": e.private})
		}
		all = append(all, o)
	}
	return object{"addressesSet": all}, nil
}

// private describes a private address with its public one.
func (c *AWS) private(m *awsMachine, a netip.Addr) object {
	o := object{"privateIpAddress": a, "primary": a == m.Address}
	if a == m.Address && m.Public != "" {
		o["association"] = object{"publicIp": m.Public}
	}
	for id, e := range c.elastic {
		if e.private == a.String() {
			o["association"] = object{"publicIp": e.public, "allocationId": id}
		}
	}
	return o
}

func (c *AWS) associate(r *http.Request) (object, *awsError) {
	m, err := c.machine(r.FormValue("NetworkInterfaceId"))
	if err != nil {
		return nil, err
	}
	e, ok := c.elastic[r.FormValue("AllocationId")]
	if !ok {
		return nil, &awsError{"InvalidAllocationID.NotFound", "The allocation ID does not exist"}
	}
	private := r.FormValue("PrivateIpAddress")
	switch {
	case private == "":
		private = m.Address.String()
	case !slices.ContainsFunc(append(m.addresses, m.Address), func(a netip.Addr) bool { return a.String() == private }):
		return nil, &awsError{"InvalidParameterValue", "The private IP address " + private + " is not assigned to the interface"}
	}
	if e.association != "" && r.FormValue("AllowReassociation") != "true" {
		return nil, &awsError{"Resource.AlreadyAssociated", "The address is already associated"}
	}
	if r.FormValue("DryRun") == "true" {
		return nil, errDryRun
	}
	// The reference of AssociateAddress: an elastic IP that is there already is disassociated.
	for _, other := range c.elastic {
		if other.private == private {
			*other = awsElastic{public: other.public}
		}
	}
	e.association, e.nic, e.private = "eipassoc-"+strconv.Itoa(c.changes+1), m.nic(), private
	c.moved(netip.MustParseAddr(e.public), e.nic)
	return object{"return": true, "associationId": e.association}, nil
}

func (c *AWS) disassociate(r *http.Request) (object, *awsError) {
	if r.FormValue("DryRun") == "true" {
		return nil, errDryRun
	}
	for _, e := range c.elastic {
		if id := r.FormValue("AssociationId"); id != "" && e.association == id {
			e.association, e.nic, e.private = "", "", ""
			return object{"return": true}, nil
		}
	}
	return nil, &awsError{"InvalidAssociationID.NotFound", "The association ID does not exist"}
}

func (c *AWS) routeTables(r *http.Request) (object, *awsError) {
	subnets := map[string]string{"rtb-1": "subnet-clients", "rtb-2": "subnet-1"}
	if c.implicit {
		subnets["rtb-2"] = "subnet-other"
	}
	all, ids := []object{}, list(r, "RouteTableId")
	for id, subnet := range subnets {
		if r.FormValue("Filter.1.Name") == "association.subnet-id" && slices.Contains(list(r, "Filter.1.Value"), subnet) {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		table, ok := c.tables[id]
		if !ok {
			return nil, &awsError{"InvalidRouteTableID.NotFound", "The routeTable ID '" + id + "' does not exist"}
		}
		to := []object{{"destinationCidrBlock": c.subnet, "gatewayId": "local", "state": "active"}}
		for _, destination := range slices.Sorted(maps.Keys(table)) {
			kind := "networkInterfaceId"
			if table[destination] == "igw-1" {
				kind = "gatewayId"
			}
			to = append(to, object{"destinationCidrBlock": destination, kind: table[destination], "state": "active"})
		}
		// EC2's RouteTableAssociation has no subnet ID for an implicit association.
		association := object{"main": id == "rtb-main"}
		if subnets[id] != "" {
			association["subnetId"] = subnets[id]
		}
		all = append(all, object{"routeTableId": id, "routeSet": to, "associationSet": []object{association}})
	}
	return object{"routeTableSet": all}, nil
}

// route serves ReplaceRoute, for one that is there, and CreateRoute, for one that is not.
func (c *AWS) route(r *http.Request) (object, *awsError) {
	m, err := c.machine(r.FormValue("NetworkInterfaceId"))
	if err != nil {
		return nil, err
	}
	destination := r.FormValue("DestinationCidrBlock") + r.FormValue("DestinationIpv6CidrBlock")
	table := c.tables[r.FormValue("RouteTableId")]
	_, there := table[destination]
	switch {
	case table == nil:
		return nil, &awsError{"InvalidRouteTableID.NotFound", "The routeTable ID does not exist"}
	case there && r.FormValue("Action") == "CreateRoute":
		return nil, &awsError{"RouteAlreadyExists", "The route identified by " + destination + " already exists."}
	case !there && r.FormValue("Action") == "ReplaceRoute":
		return nil, &awsError{"InvalidParameterValue", "There is no route defined for '" + destination + "' in the route table."}
	}
	if _, err := netip.ParsePrefix(destination); err != nil {
		return nil, &awsError{"InvalidParameterValue", "Value (" + destination + ") for parameter destinationCidrBlock is invalid."}
	}
	if r.FormValue("DryRun") == "true" {
		return nil, errDryRun
	}
	table[destination] = m.nic()
	c.moved(netip.MustParsePrefix(destination).Addr(), m.nic())
	return object{"return": true}, nil
}

// Give has an address delivered to a machine: the elastic one, one of the subnet or of IPv6, and any
// other by the route table rtb-1.
func (c *AWS) Give(machine string, a netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	nic := "eni-" + machine
	for _, e := range c.elastic {
		if e.public == a.String() {
			*e = awsElastic{e.public, "eipassoc-0", nic, ""}
			return
		}
	}
	if a.Is4() && !c.subnet.Contains(a) {
		c.tables["rtb-1"][netip.PrefixFrom(a, a.BitLen()).String()] = nic
		return
	}
	for _, m := range c.machines {
		if m.Name == machine {
			m.addresses = append(m.addresses, a)
		}
	}
}

// Holders says to which machine each address is delivered, and each route table's route.
func (c *AWS) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for _, m := range c.machines {
		for _, a := range append(m.addresses, m.Address) {
			all[a.String()] = m.Name
		}
	}
	for _, e := range c.elastic {
		if e.nic != "" {
			all[e.public] = strings.TrimPrefix(e.nic, "eni-")
		}
	}
	for _, table := range c.tables {
		for destination, nic := range table {
			all[destinationName(destination)] = strings.TrimPrefix(nic, "eni-")
		}
	}
	return all
}

// UseMainTable removes the subnet's association, and gives the main table an internet gateway.
func (c *AWS) UseMainTable() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.implicit, c.tables["rtb-main"]["0.0.0.0/0"] = true, "igw-1"
}
