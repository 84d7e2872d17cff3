package cloudfake

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Azure is a subscription named s with the resource group g and the route table t, as Azure Resource
// Manager has it, and the metadata of each machine below /machine/NAME.
type Azure struct {
	Cloud
	machines []*azureMachine
	routes   []object
	actions  actions

	// These are set before the first request.

	// Others are further entries of the lists of network interfaces.
	Others []json.RawMessage
	// Unlisted is the number of lists that are still empty (Azure/azure-rest-api-specs#28600).
	Unlisted int
	// Publics describes public addresses by name. Any other is Standard, static and zone-redundant.
	Publics map[string]AzurePublic
	// Identity is the client ID that a token request must name, as with several identities, or "".
	Identity string
}

// An AzurePublic is the kind of a public address.
type AzurePublic struct {
	SKU, Allocation string
	Zones           []string
}

// azureMachine has its network interface as it was last written.
type azureMachine struct {
	Machine
	nic     object
	version int
}

var azureToken = object{"access_token": "token", "expires_in": "3599", "token_type": "Bearer"}

const (
	azureGroup  = "/subscriptions/s/resourceGroups/g/providers/"
	azurePublic = azureGroup + "Microsoft.Network/publicIPAddresses/"
)

// NewAzure returns a subscription with these machines in one subnet.
func NewAzure(machines ...Machine) *Azure {
	c := &Azure{}
	for _, m := range machines {
		c.machines = append(c.machines, &azureMachine{Machine: m, nic: object{
			"id": azureGroup + "Microsoft.Network/networkInterfaces/nic-" + m.Name, "name": "nic-" + m.Name, "location": "westeurope",
			"tags": map[string]any{"owner": "ops"},
			"properties": object{
				"macAddress": strings.ToUpper(strings.ReplaceAll(m.MAC, ":", "-")), "primary": true, "enableIPForwarding": true, "provisioningState": "Succeeded",
				"virtualMachine": object{"id": azureGroup + "Microsoft.Compute/virtualMachines/" + m.Name},
				"ipConfigurations": []any{object{"name": "ipconfig1", "properties": object{
					"privateIPAddress": m.Address, "primary": true, "subnet": object{"id": azureGroup + "Microsoft.Network/virtualNetworks/v/subnets/default"}}}},
			},
		}})
		if m.Public != "" {
			properties(c.machines[len(c.machines)-1].configurations()[0])["publicIPAddress"] = object{"id": azurePublic + m.Public}
		}
	}
	c.metadata = "/machine/"
	c.reads = func(r *http.Request) bool { return r.Method == http.MethodPost }
	c.handle("POST /login/t/oauth2/v2.0/token", func(*http.Request) answer { return ok(azureToken) })
	// ClusterLabs' fence agent for Azure knows this code. The status is that of PrivateIPAddressInUse.
	c.busy = failed(http.StatusBadRequest, "PrivateIPAddressIsBeingCleanedUp", "The address is being cleaned up.")
	c.throttled = failed(http.StatusTooManyRequests, "TooManyRequests", "The request is being throttled")
	c.handle("GET /machine/{name}/metadata/{item...}", c.tell)
	c.handle("GET /subscriptions/s/providers/Microsoft.Network/networkInterfaces", c.list)
	c.handle("GET "+azureGroup+"Microsoft.Network/networkInterfaces", c.list)
	c.handle("GET "+azureGroup+"Microsoft.Compute/virtualMachines/{name}", c.machine)
	c.handle("GET "+azurePublic+"{name}", c.public)
	c.handle("GET "+azureGroup+"{resource...}", c.permissions)
	c.handle("PUT "+azureGroup+"Microsoft.Network/networkInterfaces/{name}", c.write)
	c.handle("GET "+azureGroup+"Microsoft.Network/networkInterfaces/{name}", c.one)
	c.handle("GET "+azureGroup+"Microsoft.Network/routeTables/t/routes/{name}", func(*http.Request) answer { return ok(object{}) })
	c.handle("GET "+azureGroup+"Microsoft.Network/routeTables/t", func(*http.Request) answer {
		return ok(object{"name": "t", "properties": object{"routes": c.routes}})
	})
	c.handle("PUT "+azureGroup+"Microsoft.Network/routeTables/t/routes/{name}", c.route)
	c.handle("GET /operations/{id}", func(r *http.Request) answer {
		a := c.actions.ask(r.PathValue("id"))
		if a == nil {
			return failed(http.StatusNotFound, "NotFound", "There is no such operation")
		}
		now := ok(a.as("InProgress", "Succeeded"))
		now.header = soon
		return now
	})
	return c
}

// soon has a client ask again at once.
var soon = http.Header{"Retry-After-Ms": {"1"}}

func (m *azureMachine) etag() string { return `W/"` + strconv.Itoa(m.version) + `"` }

// tell answers what a machine asks for itself.
func (c *Azure) tell(r *http.Request) answer {
	switch {
	case r.Header.Get("Metadata") != "true":
		return answer{status: http.StatusBadRequest}
	case r.PathValue("item") == "instance/compute":
		name := r.PathValue("name")
		zone := ""
		if i := slices.IndexFunc(c.machines, func(m *azureMachine) bool { return m.Name == name }); i >= 0 {
			zone = c.machines[i].Zone
		}
		return ok(object{"name": name, "zone": zone, "resourceGroupName": "g", "subscriptionId": "s", "resourceId": azureGroup + "Microsoft.Compute/virtualMachines/" + name})
	case r.PathValue("item") == "instance/network":
		var all []object
		for _, m := range c.machines {
			if m.Name == r.PathValue("name") {
				subnet := object{"address": netip.PrefixFrom(m.Address, 16).Masked().Addr(), "prefix": "16"}
				all = append(all, object{"macAddress": strings.ReplaceAll(m.MAC, ":", ""), "ipv4": object{"subnet": []object{subnet}}})
			}
		}
		return ok(object{"interface": all})
	case r.FormValue("client_id") != c.Identity:
		return says(http.StatusBadRequest, object{"error": "invalid_request", "error_description": "Multiple user assigned identities exist"})
	case r.PathValue("item") == "identity/oauth2/token":
		return ok(azureToken)
	}
	return answer{status: http.StatusNotFound}
}

// start answers a change that has begun.
func (c *Azure) start(r *http.Request, now object, carryOut func()) answer {
	// The states are those of "Troubleshoot Azure Microsoft.Network failed provisioning state".
	properties(now)["provisioningState"] = "Updating"
	a := c.actions.start(c.faults.Steps, "PUT", r.URL.Path, func() {
		properties(now)["provisioningState"] = "Succeeded"
		carryOut()
	})
	switch {
	case a == nil:
		return failed(http.StatusConflict, "AnotherOperationInProgress", "Another operation on this resource is in progress.")
	case a.over:
		return ok(now)
	}
	header := soon.Clone()
	header.Set("Azure-AsyncOperation", "http://"+r.Host+"/operations/"+strconv.Itoa(a.id))
	begun := says(http.StatusCreated, now)
	begun.header = header
	return begun
}

func refusedVersion(r *http.Request, etag string) bool {
	match := r.Header.Get("If-Match")
	return match != "" && match != etag || r.Header.Get("If-None-Match") == "*" && etag != ""
}

// write replaces a network interface.
func (c *Azure) write(r *http.Request) answer {
	i := slices.IndexFunc(c.machines, func(m *azureMachine) bool { return m.nic["name"] == r.PathValue("name") })
	if i < 0 {
		return failed(http.StatusNotFound, "ResourceNotFound", "The interface was not found")
	}
	m := c.machines[i]
	if refusedVersion(r, m.etag()) {
		return failed(http.StatusPreconditionFailed, "PreconditionFailed", "The precondition given in one of the request headers evaluated to false.")
	}
	var to object
	read(r, &to)
	for _, a := range addressesOf(to) {
		for _, other := range c.machines {
			if other != m && slices.Contains(addressesOf(other.nic), a) {
				return failed(http.StatusBadRequest, "PrivateIPAddressInUse", "IP address "+a+" is in use.")
			}
		}
	}
	for name := range (&azureMachine{nic: to}).publics() {
		// MicrosoftDocs/azure-docs#64801 has this error for a Basic address.
		if kind := c.kindOf(name); m.Zone != "" && !slices.Contains(kind.Zones, m.Zone) && (kind.Zones != nil || kind.SKU == "Basic") {
			return failed(http.StatusBadRequest, "ComputeResourceZoneConstraintDoesNotMatchPublicIPAddressZoneConstraint", "The zone constraints differ.")
		}
		for _, other := range c.machines {
			if other != m && other.publics()[name] != "" {
				return failed(http.StatusBadRequest, "PublicIPAddressInUse", "The public IP address is in use.")
			}
		}
	}
	m.version++
	return c.start(r, to, func() { m.nic = to })
}

// addressesOf are those of the IP configurations of an interface.
func addressesOf(nic object) []string {
	var o struct {
		Properties struct {
			IPConfigurations []struct {
				Properties struct{ PrivateIPAddress string }
			}
		}
	}
	b, err := json.Marshal(nic)
	if err == nil {
		err = json.Unmarshal(b, &o)
	}
	if err != nil {
		panic(err) // it came as JSON
	}
	var all []string
	for _, c := range o.Properties.IPConfigurations {
		all = append(all, c.Properties.PrivateIPAddress)
	}
	return all
}

func (c *Azure) route(r *http.Request) answer {
	i := slices.IndexFunc(c.routes, func(o object) bool { return o["name"] == r.PathValue("name") })
	etag := ""
	if i >= 0 {
		etag = c.routes[i]["etag"].(string)
	}
	if refusedVersion(r, etag) {
		return failed(http.StatusPreconditionFailed, "PreconditionFailed", "The precondition given in one of the request headers evaluated to false.")
	}
	var to object
	read(r, &to)
	to["name"], to["etag"] = r.PathValue("name"), `W/"route-`+strconv.Itoa(len(c.actions))+`"`
	return c.start(r, to, func() {
		if i < 0 {
			c.routes = append(c.routes, to)
		} else {
			c.routes[i] = to
		}
	})
}

// Give has an address delivered to a machine: one of 10.0.0.0/24 or IPv6 by its network interface, and any
// other by a route.
func (c *Azure) Give(machine string, a netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.machines, func(m *azureMachine) bool { return m.Name == machine })
	m := c.machines[i]
	if a.Is4() && !netip.MustParsePrefix("10.0.0.0/24").Contains(a) {
		c.routes = append(c.routes, object{"name": "by-hand", "etag": `W/"0"`, "properties": map[string]any{
			"addressPrefix": netip.PrefixFrom(a, a.BitLen()).String(), "nextHopType": "VirtualAppliance", "nextHopIpAddress": m.Address.String()}})
		return
	}
	p := m.nic["properties"].(object)
	// Azure promises no order, so the primary configuration need not be first.
	p["ipConfigurations"] = slices.Insert[[]any, any](m.configurations(), 0, object{"name": a.String(), "properties": object{
		"privateIPAddress": a, "subnet": object{"id": azureGroup + "Microsoft.Network/virtualNetworks/v/subnets/default"}}})
}

// Link makes the IP configuration of an address refer to a resource, in a list such as loadBalancerBackendAddressPools.
// The reference is part of that configuration, and so ends with it.
func (c *Azure) Link(a netip.Addr, list, resource string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.machines {
		if i := slices.Index(addressesOf(m.nic), a.String()); i >= 0 {
			properties(m.configurations()[i])[list] = []object{{"id": azureGroup + "Microsoft.Network/" + resource}}
			m.version++
		}
	}
}

// Holders says which machine has each address, or the route to it.
func (c *Azure) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for _, m := range c.machines {
		for _, a := range addressesOf(m.nic) {
			all[a] = m.Name
		}
		for name := range m.publics() {
			all[name] = m.Name
		}
	}
	for _, r := range c.routes {
		p := r["properties"].(map[string]any)
		all[destinationName(p["addressPrefix"].(string))] = all[p["nextHopIpAddress"].(string)]
	}
	return all
}

// Tags is how many a machine's network interface has. It began with one.
func (c *Azure) Tags(machine string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.machines, func(m *azureMachine) bool { return m.Name == machine })
	tags, _ := c.machines[i].nic["tags"].(map[string]any)
	return len(tags)
}
