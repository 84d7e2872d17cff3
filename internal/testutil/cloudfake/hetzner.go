package cloudfake

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Hetzner is a project of Hetzner Cloud (https://docs.hetzner.cloud) with the servers 1, 2 and 3, all in
// the network 10.0.0.0/16, and the metadata of each below /machine/ID.
type Hetzner struct {
	Cloud
	floating []*hetznerFloating
	aliases  map[int][]string // by the ID of the server
	actions  actions
	status   map[int]string // of the members of the network; the default is ok

	// RefusesAssigned refuses to assign a floating IP that a server has. Set it before the first request.
	RefusesAssigned bool
}

type hetznerFloating struct {
	ID     int    `json:"id"`
	Name   string `json:"name"`
	IP     string `json:"ip"` // of IPv6, a prefix
	Type   string `json:"type"`
	Server int    `json:"server"`
}

// NewHetzner returns a project whose server 3 has the floating IPs, named fip0 and on, and the alias
// IPs.
func NewHetzner(floating []string, aliases ...string) *Hetzner {
	h := &Hetzner{aliases: map[int][]string{1: {}, 2: {}, 3: aliases}}
	h.metadata = "/machine/"
	h.reads = func(r *http.Request) bool { return r.Method == http.MethodPut } // without content, that is
	h.busy = failed(http.StatusLocked, "locked", "another action is running")
	h.throttled = failed(http.StatusTooManyRequests, "rate_limit_exceeded", "limit of 3600 requests per hour reached")
	for i, ip := range floating {
		f := &hetznerFloating{ID: 100 + i, Name: "fip" + strconv.Itoa(i), IP: ip, Type: "ipv4", Server: 3}
		if strings.Contains(ip, ":") {
			f.Type = "ipv6"
		}
		h.floating = append(h.floating, f)
	}
	h.handle("GET /machine/{id}/hetzner/v1/metadata/instance-id", func(r *http.Request) answer {
		return answer{status: http.StatusOK, body: []byte(r.PathValue("id"))}
	})
	h.handle("GET /floating_ips", func(*http.Request) answer { return ok(object{"floating_ips": h.floating}) })
	h.handle("PUT /floating_ips/{id}", func(r *http.Request) answer {
		if f := h.floatingIP(r); f != nil {
			return ok(object{"floating_ip": f})
		}
		return failed(http.StatusNotFound, "not_found", "floating IP not found")
	})
	h.handle("POST /floating_ips/{id}/actions/assign", h.assign)
	h.handle("POST /floating_ips/{id}/actions/unassign", func(r *http.Request) answer {
		f := h.floatingIP(r)
		return h.start("unassign_floating_ip", strconv.Itoa(f.Server), func() { f.Server = 0 })
	})
	h.handle("GET /servers/{id}", h.server)
	h.handle("PUT /servers/{id}", h.server)
	h.handle("POST /servers/{id}/actions/change_alias_ips", h.changeAliases)
	h.handle("GET /networks/7", func(*http.Request) answer {
		return ok(object{"network": object{"id": 7, "name": "private", "ip_range": "10.0.0.0/16"}})
	})
	h.handle("GET /networks/7/members", func(*http.Request) answer {
		members := []object{}
		for id, aliases := range h.aliases {
			members = append(members, object{"type": "server", "id": id, "ip": "10.0.0." + strconv.Itoa(id), "status": cmp.Or(h.status[id], "ok"), "alias_ips": aliases, "subnet": "10.0.0.0/24"})
		}
		return ok(object{"members": members})
	})
	h.handle("GET /actions", h.poll)
	return h
}

func (h *Hetzner) floatingIP(r *http.Request) *hetznerFloating {
	i := slices.IndexFunc(h.floating, func(f *hetznerFloating) bool { return strconv.Itoa(f.ID) == r.PathValue("id") })
	if i < 0 {
		return nil
	}
	return h.floating[i]
}

func (h *Hetzner) assign(r *http.Request) answer {
	var to struct{ Server int }
	read(r, &to)
	f := h.floatingIP(r)
	if _, ok := h.aliases[to.Server]; !ok || f == nil {
		return failed(http.StatusNotFound, "not_found", "floating IP or server not found")
	}
	if h.RefusesAssigned && f.Server != 0 {
		return failed(http.StatusUnprocessableEntity, "floating_ip_assigned", "the floating IP is already assigned")
	}
	return h.start("assign_floating_ip", strconv.Itoa(to.Server), func() { f.Server = to.Server })
}

func (h *Hetzner) server(r *http.Request) answer {
	id, _ := strconv.Atoi(r.PathValue("id"))
	aliases, there := h.aliases[id]
	if !there {
		return failed(http.StatusNotFound, "not_found", "server not found")
	}
	return ok(object{"server": object{
		"id": id, "name": "lb" + strconv.Itoa(id),
		"private_net": []object{{"network": 7, "ip": "10.0.0." + strconv.Itoa(id), "alias_ips": aliases}},
	}})
}

// changeAliases replaces the list of a server. What another one has is refused.
func (h *Hetzner) changeAliases(r *http.Request) answer {
	id, _ := strconv.Atoi(r.PathValue("id"))
	var to struct {
		Network int
		Aliases []string `json:"alias_ips"`
	}
	read(r, &to)
	if _, ok := h.aliases[id]; !ok || to.Network != 7 {
		return failed(http.StatusNotFound, "not_found", "server or network not found")
	}
	if len(to.Aliases) > 5 { // the limit of Hetzner's networks
		return failed(http.StatusUnprocessableEntity, "invalid_input", "too many alias IPs")
	}
	for other, has := range h.aliases {
		if other != id && slices.ContainsFunc(to.Aliases, func(a string) bool { return slices.Contains(has, a) }) {
			return failed(http.StatusUnprocessableEntity, "ip_not_available", "IP is not available")
		}
	}
	return h.start("change_alias_ips", r.PathValue("id"), func() {
		h.aliases[id] = to.Aliases
		delete(h.status, id)
	})
}

func (h *Hetzner) start(command, on string, carryOut func()) answer {
	steps := h.faults.Steps
	if h.faults.Delay > 0 {
		steps = -1
	}
	a := h.actions.start(steps, command, on, carryOut)
	if a == nil {
		return h.busy
	}
	if h.faults.Delay > 0 {
		time.AfterFunc(h.faults.Delay, func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			a.left = 0
			a.step()
		})
	}
	return says(http.StatusCreated, object{"action": a.as("running", "success")})
}

func (h *Hetzner) poll(r *http.Request) answer {
	asked := []object{}
	for _, id := range r.URL.Query()["id"] {
		if a := h.actions.ask(id); a != nil {
			asked = append(asked, a.as("running", "success"))
		}
	}
	return ok(object{"actions": asked})
}

// Holders says which server has each address.
func (h *Hetzner) Holders() map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make(map[string]string)
	for _, f := range h.floating {
		all[f.IP] = strconv.Itoa(f.Server)
	}
	for id, aliases := range h.aliases {
		for _, a := range aliases {
			all[a] = strconv.Itoa(id)
		}
	}
	return all
}

// SetStatus sets the status of a member of the network until its aliases are written again. The
// values are those of hcloud.NetworkMemberStatus.
func (h *Hetzner) SetStatus(server int, status string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.status = map[int]string{server: status}
}

// Unassigned frees the floating IPs, and returns h. Call it before the first request.
func (h *Hetzner) Unassigned() *Hetzner {
	for _, f := range h.floating {
		f.Server = 0
	}
	return h
}
