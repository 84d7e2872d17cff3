package cloudfake

import (
	"maps"
	"net/http"
	"strconv"
)

// Robot is the webservice for dedicated servers of Hetzner
// (https://robot.hetzner.com/doc/webservice/en.html). Its servers have the main addresses given, the
// first with the number 1, and the last has all failover IPs.
type Robot struct {
	Cloud
	servers   []string
	failovers []string
	active    map[string]string // the main address, by failover IP
	lists     int
}

// NewRobot returns the webservice.
func NewRobot(servers []string, failovers ...string) *Robot {
	c := &Robot{servers: servers, failovers: failovers, active: make(map[string]string)}
	c.busy = failed(http.StatusConflict, "FAILOVER_LOCKED", "another switch is running")
	c.throttled = failed(http.StatusForbidden, "RATE_LIMIT_EXCEEDED", "rate limit exceeded")
	for _, f := range failovers {
		c.active[f] = servers[len(servers)-1]
	}
	c.handle("GET /server", func(*http.Request) answer {
		all := []object{}
		for i, ip := range c.servers {
			all = append(all, object{"server": object{"server_ip": ip, "server_ipv6_net": "2001:db8:" + strconv.Itoa(i+1) + "::", "server_number": i + 1}})
		}
		return ok(all)
	})
	c.handle("GET /failover", func(*http.Request) answer {
		if c.lists++; c.lists > 100 { // the documented limit for an hour
			return c.throttled
		}
		all := []object{}
		for _, f := range c.failovers {
			all = append(all, c.failover(f))
		}
		return ok(all)
	})
	c.handle("POST /failover/{ip}", c.point)
	return c
}

func (c *Robot) failover(ip string) object {
	return object{"failover": object{"ip": ip, "netmask": "255.255.255.255", "server_ip": c.servers[0], "server_number": 1, "active_server_ip": c.active[ip]}}
}

func (c *Robot) point(r *http.Request) answer {
	ip, to := r.PathValue("ip"), r.FormValue("active_server_ip")
	if _, ok := c.active[ip]; !ok {
		return failed(http.StatusNotFound, "NOT_FOUND", "failover IP not found")
	}
	if to == c.active[ip] {
		return failed(http.StatusConflict, "FAILOVER_ALREADY_ROUTED", "the failover IP is already routed to the selected server")
	}
	for _, s := range c.servers {
		if s == to {
			c.active[ip] = to
			return ok(c.failover(ip))
		}
	}
	return failed(http.StatusNotFound, "FAILOVER_NEW_SERVER_NOT_FOUND", "destination server not found")
}

// Holders says to which main address each failover IP leads.
func (c *Robot) Holders() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.active)
}
