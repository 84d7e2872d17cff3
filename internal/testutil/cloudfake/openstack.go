package cloudfake

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
)

// OpenStack is a project with its identity service (Keystone, API version 3) and its network service
// (Neutron, API version 2.0), the machines a, b and c with a port each of the same name, and the
// metadata of each below /machine/ID.
type OpenStack struct {
	Cloud
	ports    map[string]*neutronPort
	floating []*neutronFloating
}

type neutronPort struct {
	ID       string              `json:"id"`
	Device   string              `json:"device_id"`
	MAC      string              `json:"mac_address"`
	Fixed    []map[string]string `json:"fixed_ips"`
	Pairs    []map[string]string `json:"allowed_address_pairs"`
	Security bool                `json:"port_security_enabled"`
	Revision int                 `json:"revision_number"`
}

type neutronFloating struct {
	ID       string  `json:"id"`
	Address  string  `json:"floating_ip_address"`
	Port     *string `json:"port_id"`
	Fixed    *string `json:"fixed_ip_address"`
	Revision int     `json:"revision_number"`
}

// NewOpenStack returns a project whose machine c has the floating IPs, and whose machine a may use the
// addresses of pairs.
func NewOpenStack(floating []string, pairs ...string) *OpenStack {
	c := &OpenStack{ports: make(map[string]*neutronPort)}
	c.metadata = "/machine/"
	c.reads = func(r *http.Request) bool { return r.URL.Path == "/identity/v3/auth/tokens" }
	c.busy = outdated
	c.throttled = says(http.StatusTooManyRequests, object{"error": object{"message": "Too many requests"}})
	for i, id := range []string{"a", "b", "c"} {
		c.ports[id] = &neutronPort{
			ID: id, Device: id, MAC: fmt.Sprintf("fa:16:3e:00:00:%02x", i+1), Security: true, Revision: 3,
			Fixed: []map[string]string{{"subnet_id": "s", "ip_address": "10.0.0." + strconv.Itoa(i+1)}},
		}
	}
	for _, p := range pairs {
		c.ports["a"].Pairs = append(c.ports["a"].Pairs, map[string]string{"ip_address": p, "mac_address": c.ports["a"].MAC})
	}
	for i, ip := range floating {
		c.floating = append(c.floating, &neutronFloating{ID: "f" + strconv.Itoa(i), Address: ip, Port: new("c"), Fixed: new("10.0.0.3"), Revision: 1})
	}
	c.handle("GET /machine/{id}/openstack/latest/meta_data.json", func(r *http.Request) answer {
		return ok(object{"uuid": r.PathValue("id"), "name": "lb-" + r.PathValue("id")})
	})
	c.handle("GET /identity/", func(r *http.Request) answer {
		return says(http.StatusMultipleChoices, object{"versions": object{"values": []object{{"id": "v3.14", "status": "stable", "links": links(r, "/identity/v3/")}}}})
	})
	c.handle("POST /identity/v3/auth/tokens", c.login)
	c.handle("GET /network/", func(r *http.Request) answer {
		return ok(object{"versions": []object{{"id": "v2.0", "status": "CURRENT", "links": links(r, "/network/v2.0/")}}})
	})
	c.handle("GET /network/v2.0/ports", func(r *http.Request) answer {
		all := []*neutronPort{}
		for _, p := range c.ports {
			if d := r.FormValue("device_id"); d == "" || d == p.Device {
				all = append(all, p)
			}
		}
		return ok(object{"ports": all})
	})
	c.handle("PUT /network/v2.0/ports/{id}", c.updatePort)
	c.handle("GET /network/v2.0/floatingips", func(r *http.Request) answer {
		all := []*neutronFloating{}
		for _, f := range c.floating {
			if a := r.FormValue("floating_ip_address"); a == f.Address || a == "" && f.isOn(r.FormValue("port_id")) {
				all = append(all, f)
			}
		}
		return ok(object{"floatingips": all})
	})
	c.handle("PUT /network/v2.0/floatingips/{id}", c.updateFloating)
	return c
}

func links(r *http.Request, path string) []object {
	return []object{{"rel": "self", "href": "http://" + r.Host + path}}
}

func (c *OpenStack) login(r *http.Request) answer {
	a := says(http.StatusCreated, object{"token": object{
		"expires_at": "2099-01-01T00:00:00.000000Z",
		"catalog": []object{{"type": "network", "name": "neutron", "endpoints": []object{
			{"interface": "public", "region": "one", "region_id": "one", "url": "http://" + r.Host + "/network/"},
		}}},
	}})
	a.header = http.Header{"X-Subject-Token": {"token"}}
	return a
}

// current tells whether a change is of the revision that there is, or of no special one.
func current(r *http.Request, revision int) bool {
	want, given := strings.CutPrefix(r.Header.Get("If-Match"), "revision_number=")
	return !given || want == strconv.Itoa(revision)
}

var outdated = says(http.StatusPreconditionFailed, object{"NeutronError": object{"type": "RevisionNumberConstraintFailed", "message": "Constrained to another revision"}})

func (c *OpenStack) updatePort(r *http.Request) answer {
	p := c.ports[r.PathValue("id")]
	if p == nil {
		return says(http.StatusNotFound, object{"NeutronError": object{"type": "PortNotFound", "message": "Port could not be found"}})
	}
	var to struct {
		Port struct {
			Pairs  []map[string]string `json:"allowed_address_pairs"`
			Groups []string            `json:"security_groups"`
		}
	}
	read(r, &to)
	// As in Neutron 21, the number and the policy are checked first. Its revision plugin ignores
	// If-Match for a change of nothing but pairs.
	switch {
	case len(to.Port.Pairs) > 10:
		return says(http.StatusBadRequest, object{"NeutronError": object{"type": "AllowedAddressPairExhausted"}})
	case c.faults.Forbid == "update_port:allowed_address_pairs":
		return c.disallowed()
	case len(to.Port.Groups) > 0:
		return says(http.StatusNotFound, object{"NeutronError": object{"type": "SecurityGroupNotFound"}})
	}
	p.Pairs = to.Port.Pairs
	for _, pair := range p.Pairs {
		if pair["mac_address"] == "" {
			pair["mac_address"] = p.MAC
		}
	}
	p.Revision++
	return ok(object{"port": p})
}

func (c *OpenStack) disallowed() answer {
	return says(http.StatusForbidden, object{"NeutronError": object{"type": "PolicyNotAuthorized", "message": c.faults.Forbid + " is disallowed by policy"}})
}

func (c *OpenStack) updateFloating(r *http.Request) answer {
	if c.faults.Forbid == "update_floatingip" {
		return c.disallowed()
	}
	for _, f := range c.floating {
		if f.ID != r.PathValue("id") {
			continue
		}
		if !current(r, f.Revision) {
			return outdated
		}
		var to struct{ FloatingIP neutronFloating }
		read(r, &to)
		for _, other := range c.floating { // see the exception of this name in neutron-lib
			if other != f && other.isOn(*to.FloatingIP.Port) {
				return says(http.StatusConflict, object{"NeutronError": object{"type": "FloatingIPPortAlreadyAssociated"}})
			}
		}
		f.Port, f.Fixed = to.FloatingIP.Port, to.FloatingIP.Fixed
		f.Revision++
		return ok(object{"floatingip": f})
	}
	return says(http.StatusNotFound, object{"NeutronError": object{"type": "FloatingIPNotFound", "message": "Floating IP could not be found"}})
}

func (f *neutronFloating) isOn(port string) bool { return f.Port != nil && *f.Port == port }

// Holders says which port has each floating IP, and what machine a may use.
func (c *OpenStack) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for _, f := range c.floating {
		if f.Port != nil {
			all[f.Address] = *f.Port
		}
	}
	for _, pair := range c.ports["a"].Pairs {
		all[pair["ip_address"]] = "a"
	}
	return all
}

// Unassigned frees the floating IPs, and returns c. Call it before the first request.
func (c *OpenStack) Unassigned() *OpenStack {
	for _, f := range c.floating {
		f.Port, f.Fixed = nil, nil
	}
	return c
}
