package cloudfake

import (
	"net/http"
	"strconv"
	"strings"
)

// DigitalOcean is a team of DigitalOcean (https://docs.digitalocean.com/reference/api) with the metadata of
// its droplets below /machine/ID.
type DigitalOcean struct {
	Cloud
	droplet map[string]int // its ID, by reserved IP
	// locked: an action is pending and prevents others (reserved_ip.yml in digitalocean/openapi).
	locked  map[string]bool
	actions actions
}

// NewDigitalOcean returns a team whose droplets 3 and up have a reserved IP each.
func NewDigitalOcean(reserved ...string) *DigitalOcean {
	c := &DigitalOcean{droplet: make(map[string]int), locked: make(map[string]bool)}
	c.metadata = "/machine/"
	c.busy = failed(http.StatusUnprocessableEntity, "unprocessable_entity", "Droplet already has a pending event.")
	c.throttled = failed(http.StatusTooManyRequests, "too_many_requests", "API rate limit exceeded")
	for i, ip := range reserved {
		c.droplet[ip] = 3 + i
	}
	c.handle("GET /machine/{id}/metadata/v1/id", func(r *http.Request) answer {
		return answer{status: http.StatusOK, body: []byte(r.PathValue("id"))}
	})
	for path, name := range map[string]string{"reserved_ips": "reserved_ip", "reserved_ipv6": "reserved_ipv6"} {
		c.handle("GET /v2/"+path+"/{ip}", func(r *http.Request) answer {
			ip := r.PathValue("ip")
			droplet, there := c.droplet[ip]
			if !there {
				return failed(http.StatusNotFound, "not_found", "The resource you were accessing could not be found.")
			}
			has := object{"ip": ip, "droplet": nil, "locked": c.locked[ip]}
			if droplet != 0 {
				has["droplet"] = object{"id": droplet}
			}
			return ok(object{name: has})
		})
		c.handle("GET /v2/"+path, func(*http.Request) answer {
			all := []object{}
			for ip, droplet := range c.droplet {
				if strings.Contains(ip, ":") == (path == "reserved_ipv6") {
					all = append(all, object{"ip": ip, "droplet": object{"id": droplet}})
				}
			}
			return ok(object{name + "s": all})
		})
		c.handle("POST /v2/"+path+"/{ip}/actions", c.assign)
	}
	c.handle("GET /v2/actions/{id}", func(r *http.Request) answer {
		if a := c.actions.ask(r.PathValue("id")); a != nil {
			return ok(object{"action": a.as("in-progress", "completed")})
		}
		return failed(http.StatusNotFound, "not_found", "The resource you were accessing could not be found.")
	})
	return c
}

func (c *DigitalOcean) assign(r *http.Request) answer {
	var to struct {
		Type    string
		Droplet int `json:"droplet_id"`
	}
	read(r, &to)
	ip := r.PathValue("ip")
	if _, there := c.droplet[ip]; !there || to.Type != "assign" {
		return failed(http.StatusNotFound, "not_found", "The resource you were accessing could not be found.")
	}
	if c.locked[ip] {
		return failed(http.StatusUnprocessableEntity, "unprocessable_entity", "The reserved IP is locked.")
	}
	// https://docs.digitalocean.com/products/networking/reserved-ips/details/limits
	for other, droplet := range c.droplet {
		if other != ip && droplet == to.Droplet && strings.Contains(other, ":") == strings.Contains(ip, ":") {
			return failed(http.StatusUnprocessableEntity, "unprocessable_entity", "The droplet has a reserved IP.")
		}
	}
	a := c.actions.start(c.faults.Steps, "assign_ip", strconv.Itoa(to.Droplet), func() { c.droplet[ip], c.locked[ip] = to.Droplet, false })
	if a == nil {
		return c.busy
	}
	c.locked[ip] = !a.over
	return says(http.StatusCreated, object{"action": a.as("in-progress", "completed")})
}

// Holders says which droplet has each reserved IP.
func (c *DigitalOcean) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := make(map[string]string)
	for ip, droplet := range c.droplet {
		all[ip] = strconv.Itoa(droplet)
	}
	return all
}
