package connections

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// reloadAfter leaves a proxy the time to accept the connections that were opening during the move.
	reloadAfter = 200 * time.Millisecond
	reloadPoll  = 100 * time.Millisecond
)

// endKeepAlives has the group's stopping proxies reloaded while connections are left, until ctx ends. It runs beside the
// drain, whose reports must not wait for systemd.
func (d *drain) endKeepAlives(ctx context.Context) {
	decided := func() { d.relays.update(d.group, func(*groupRelays) { d.deciding = false }) }
	defer decided()
	began, asked := time.Now(), make(map[string]reloadAnswer)
	for pause := reloadAfter; wait.Sleep(ctx, pause) == nil; pause = reloadPoll {
		if ports, open := d.relays.portsOf(d.departure); open {
			now := d.situation(began, ports)
			for _, name := range d.cfg.Node.Tracked(d.group) {
				if last, was := asked[name]; !was || last.outdated(now) {
					asked[name] = reloadAnswer{now, d.cfg.Node.EndKeepAlives(ctx, name, now)}
					d.record(asked[name].ProxyReload)
				}
			}
		}
		if pause == reloadAfter {
			decided()
		}
	}
}

// A reloadAnswer is what became of a proxy in a situation.
type reloadAnswer struct {
	in service.Drain
	api.ProxyReload
}

// outdated reports whether another question may have another answer. Each one starts a process.
func (a reloadAnswer) outdated(now service.Drain) bool {
	if a.Outcome == api.ReloadPlanned {
		return now.Left.Seconds() <= a.Lead
	}
	return a.Outcome != api.ReloadDone && a.in.Stopping != now.Stopping
}

func (d *drain) situation(began time.Time, ports []uint16) service.Drain {
	outlook := d.cfg.Node.Outlook(d.group)
	now := service.Drain{Began: began, Ports: ports, Left: time.Until(d.relays.progress("").Until), Stopping: outlook.Stopping > 0}
	if now.Stopping {
		now.Left = min(now.Left, outlook.stopsIn())
	}
	return now
}

// localPorts returns the ports of some connections, or nil if NAT hides one.
func localPorts(conns []tcpconn.Conn) []uint16 {
	ports := make(map[uint16]bool)
	for _, c := range conns {
		if _, translated := c.Backend(); translated {
			return nil
		}
		ports[c.Local.Port()] = true
	}
	return slices.Collect(maps.Keys(ports))
}

func (r *relays) portsOf(d *departure) (_ []uint16, open bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return d.ports, d.shown.Draining > 0
}

func (s *Service) record(r api.ProxyReload) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Outcome != "" {
		s.reloads[r.Service] = r
	}
}
