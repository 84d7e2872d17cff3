package cloudfake

import (
	"cmp"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// GCP is a project of Google's cloud named p, with the network default, as version 1 of the Compute
// Engine API has it, and the metadata of each machine below /machine/NAME.
type GCP struct {
	Cloud
	subnet   netip.Prefix
	machines []*gcpMachine
	routes   map[string]object // by name
	actions  actions

	// Host is the project that has the network: p, or another for a Shared VPC. It is set before the
	// first request.
	Host string
}

type gcpMachine struct {
	Machine
	aliases     []any // as they were written
	fingerprint int
	region      string // of its subnet, which is named default in every region
}

const (
	gcpLinks = "https://www.googleapis.com/compute/v1/"
	gcpZones = "projects/p/zones/"
)

func (m *gcpMachine) zone() string { return cmp.Or(m.Zone, "europe-west1-b") }

func (m *gcpMachine) link() string { return gcpLinks + gcpZones + m.zone() + "/instances/" + m.Name }

// NewGCP returns a project with a subnet and these machines.
func NewGCP(subnet netip.Prefix, machines ...Machine) *GCP {
	c := &GCP{Host: "p", subnet: subnet, routes: make(map[string]object)}
	for _, m := range machines {
		c.machines = append(c.machines, &gcpMachine{Machine: m, region: "europe-west1"})
	}
	c.metadata = "/machine/"
	c.reads = func(r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, "/wait") || strings.HasSuffix(r.URL.Path, "testIamPermissions")
	}
	// Google's Terraform provider retries this (GoogleCloudPlatform/magic-modules#13881).
	c.busy = gcpFailed(http.StatusBadRequest, "resourceNotReady", "The resource is not ready")
	c.throttled = gcpFailed(http.StatusForbidden, "rateLimitExceeded", "Rate Limit Exceeded")
	c.handle("GET /machine/{name}/computeMetadata/v1/{item...}", c.tell)
	c.handle("GET /"+gcpZones+"{zone}/instances/{name}", c.withMachine(func(_ *http.Request, m *gcpMachine) answer { return ok(c.instance(m)) }))
	c.handle("POST /"+gcpZones+"{zone}/instances/{name}/testIamPermissions", c.withMachine(func(r *http.Request, _ *gcpMachine) answer { return c.permissions(r) }))
	c.handle("POST /projects/{host}/regions/europe-west1/subnetworks/default/testIamPermissions", c.permissions)
	c.handle("POST /projects/{host}", c.permissions) // HOST:testIamPermissions of Resource Manager
	c.handle("PATCH /"+gcpZones+"{zone}/instances/{name}/updateNetworkInterface", c.withMachine(c.update))
	c.handle("GET /projects/{project}/aggregated/instances", func(r *http.Request) answer {
		if r.PathValue("project") != "p" {
			return gcpFailed(http.StatusForbidden, "forbidden", "Required 'compute.instances.list' permission")
		}
		byZone := make(map[string][]object)
		for _, m := range c.machines {
			byZone[m.zone()] = append(byZone[m.zone()], c.instance(m))
		}
		items := object{"zones/us-east1-b": object{"warning": object{}}}
		for zone, all := range byZone {
			items["zones/"+zone] = object{"instances": all}
		}
		return ok(object{"items": items})
	})
	c.handle("GET /projects/{host}/regions/europe-west1/subnetworks/default", func(*http.Request) answer {
		return ok(object{"ipCidrRange": c.subnet.String(), "secondaryIpRanges": []object{{"rangeName": "vips", "ipCidrRange": "10.9.0.0/24"}}})
	})
	c.handle("GET /projects/{host}/global/networks/default", func(*http.Request) answer { return ok(object{"name": "default"}) })
	c.handle("GET /projects/{host}/global/routes", c.list)
	c.handle("POST /projects/{host}/global/routes", c.insert)
	c.handle("DELETE /projects/{host}/global/routes/{name}", func(r *http.Request) answer {
		if _, ok := c.routes[r.PathValue("name")]; !ok {
			return gcpFailed(http.StatusNotFound, "notFound", "The resource was not found")
		}
		return c.start(c.global(), r.PathValue("name"), func() { delete(c.routes, r.PathValue("name")) })
	})
	c.handle("POST /projects/{host}/global/operations/{id}/wait", c.wait)
	c.handle("POST /"+gcpZones+"{zone}/operations/{id}/wait", c.wait)
	return c
}

func (c *GCP) withMachine(f func(*http.Request, *gcpMachine) answer) func(*http.Request) answer {
	return func(r *http.Request) answer {
		i := slices.IndexFunc(c.machines, func(m *gcpMachine) bool { return m.Name == r.PathValue("name") })
		if zone := r.PathValue("zone"); i < 0 || zone != "" && zone != c.machines[i].zone() {
			return gcpFailed(http.StatusNotFound, "notFound", "The resource was not found")
		}
		return f(r, c.machines[i])
	}
}

func gcpFailed(status int, reason, text string) answer {
	return says(status, object{"error": object{"code": status, "message": text, "errors": []object{{"reason": reason}}}})
}

func (c *GCP) global() string { return "projects/" + c.Host + "/global/" }

func (c *GCP) instance(m *gcpMachine) object {
	return object{"name": m.Name, "selfLink": m.link(), "canIpForward": true, "networkInterfaces": []object{{
		"name": "nic0", "networkIP": m.Address, "aliasIpRanges": m.aliases, "fingerprint": strconv.Itoa(m.fingerprint),
		"network": gcpLinks + c.global() + "networks/default", "subnetwork": gcpLinks + "projects/" + c.Host + "/regions/" + m.region + "/subnetworks/default",
	}}}
}

func (c *GCP) permissions(r *http.Request) answer {
	// The reference of subnetworks.testIamPermissions demands this permission.
	if strings.Contains(r.URL.Path, "/subnetworks/") && c.faults.Forbid == "compute.subnetworks.list" {
		return gcpFailed(http.StatusForbidden, "forbidden", "Required 'compute.subnetworks.list' permission")
	}
	var asked struct{ Permissions []string }
	read(r, &asked)
	return ok(object{"permissions": slices.DeleteFunc(asked.Permissions, func(p string) bool { return p == c.faults.Forbid })})
}

// list returns one route on each page.
func (c *GCP) list(r *http.Request) answer {
	for _, name := range slices.Sorted(maps.Keys(c.routes)) {
		if name > r.FormValue("pageToken") && r.PathValue("host") == c.Host {
			return ok(object{"items": []object{c.routes[name]}, "nextPageToken": name})
		}
	}
	return ok(object{})
}

// AddTwin adds a machine with an alias in another region, whose subnet has the same name and range.
func (c *GCP) AddTwin(alias string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.machines = append(c.machines, &gcpMachine{Machine: Machine{Name: "twin"}, region: "us-east1", aliases: []any{object{"ipCidrRange": alias}}})
}

// AddRoute adds a route to the internet gateway, with the default priority.
func (c *GCP) AddRoute(name, network, destination string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.routes[name] = object{"name": name, "network": gcpLinks + c.global() + "networks/" + network, "destRange": destination,
		"priority": 1000.0, "nextHopGateway": gcpLinks + c.global() + "gateways/default-internet-gateway"}
}

// tell answers what a machine asks for itself.
func (c *GCP) tell(r *http.Request) answer {
	if r.Header.Get("Metadata-Flavor") != "Google" {
		return answer{status: http.StatusForbidden}
	}
	return c.withMachine(func(r *http.Request, m *gcpMachine) answer {
		switch r.PathValue("item") {
		case "instance/":
			return ok(object{"name": m.Name, "zone": "projects/1/zones/" + m.zone(), "networkInterfaces": []object{{"mac": m.MAC}}})
		case "instance/service-accounts/default/token":
			return ok(object{"access_token": "token", "expires_in": 3599, "token_type": "Bearer"})
		case "project/project-id":
			return text(http.StatusOK, "p")
		}
		return answer{status: http.StatusNotFound}
	})(r)
}

// start starts an operation in a zone, or globally.
func (c *GCP) start(in, on string, carryOut func()) answer {
	a := c.actions.start(c.faults.Steps, "update", on, carryOut)
	if a == nil {
		return c.busy
	}
	return operation(in+"operations/"+strconv.Itoa(a.id), a)
}

func operation(path string, a *action) answer {
	o := a.as("RUNNING", "DONE")
	o["selfLink"] = gcpLinks + path
	o["id"], o["name"] = strconv.Itoa(a.id), strconv.Itoa(a.id)
	return ok(o)
}

func (c *GCP) wait(r *http.Request) answer {
	a := c.actions.ask(r.PathValue("id"))
	if a == nil {
		return gcpFailed(http.StatusNotFound, "notFound", "The resource was not found")
	}
	return operation(strings.TrimSuffix(strings.TrimPrefix(r.URL.Path, "/"), "/wait"), a)
}

// update replaces the aliases of an interface, if it is as the fingerprint says.
func (c *GCP) update(r *http.Request, m *gcpMachine) answer {
	var to struct {
		Fingerprint   string
		AliasIPRanges []any
	}
	read(r, &to)
	if to.Fingerprint != strconv.Itoa(m.fingerprint) {
		return gcpFailed(http.StatusPreconditionFailed, "conditionNotMet", "Supplied fingerprint does not match current metadata fingerprint.")
	}
	for _, other := range c.machines {
		for _, a := range to.AliasIPRanges {
			if other != m && other.region == m.region && slices.ContainsFunc(other.aliases, func(b any) bool { return rangeOf(a) == rangeOf(b) }) {
				return gcpFailed(http.StatusBadRequest, "invalid", "IP_IN_USE_BY_ANOTHER_RESOURCE")
			}
		}
	}
	m.fingerprint++
	return c.start(gcpZones+m.zone()+"/", m.Name, func() { m.aliases = to.AliasIPRanges })
}

func rangeOf(alias any) string {
	o, _ := alias.(map[string]any)
	s, _ := o["ipCidrRange"].(string)
	return s
}

func (c *GCP) insert(r *http.Request) answer {
	var to object
	read(r, &to)
	name, _ := to["name"].(string)
	if _, there := c.routes[name]; there || len(name) > 63 {
		return gcpFailed(http.StatusConflict, "alreadyExists", "The resource already exists")
	}
	// An instance that is given by name must be in the route's project (https://cloud.google.com/vpc/docs/static-routes).
	if r.PathValue("host") != c.Host || to["nextHopInstance"] != nil && c.Host != "p" {
		return gcpFailed(http.StatusBadRequest, "invalid", "Cross project referencing is not allowed")
	}
	for _, link := range []string{"network", "nextHopInstance"} {
		if path, ok := to[link].(string); ok {
			to[link] = gcpLinks + path
		}
	}
	return c.start(c.global(), name, func() { c.routes[name] = to })
}

// Give has an address delivered to a machine: one of the subnet as an alias, and any other by a route
// of epoch 0, named as the first release did.
func (c *GCP) Give(machine string, a netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	destination := netip.PrefixFrom(a, a.BitLen()).String()
	m := c.machines[slices.IndexFunc(c.machines, func(m *gcpMachine) bool { return m.Name == machine })]
	if !c.subnet.Contains(a) {
		name := "raftvip-" + strings.ReplaceAll(a.String(), ".", "-") + "-0"
		c.routes[name] = object{"name": name, "network": gcpLinks + "projects/p/global/networks/default", "destRange": destination,
			"priority": 65000.0, "nextHopInstance": m.link()}
		return
	}
	m.aliases = append(m.aliases, map[string]any{"ipCidrRange": destination})
}

// Holders says to which machine each alias and each route leads.
func (c *GCP) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for _, m := range c.machines {
		for _, a := range m.aliases {
			address := strings.TrimSuffix(rangeOf(a), "/32")
			all[address] = strings.TrimSpace(all[address] + " " + m.Name)
		}
	}
	best := make(map[string]float64)
	for _, r := range c.routes {
		destination, priority := r["destRange"].(string), r["priority"].(float64)
		if p, ok := best[destination]; !ok || priority < p {
			best[destination] = priority
			to, _ := r["nextHopInstance"].(string)
			for _, m := range c.machines {
				if r["nextHopIp"] == m.Address.String() {
					to = m.Name
				}
			}
			all[destinationName(destination)] = to[strings.LastIndex(to, "/")+1:]
		}
	}
	return all
}

// Routes are the names of all.
func (c *GCP) Routes() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.routes))
}
