package daemontest

import (
	"cmp"
	"context"
	"iter"
	"net/netip"
	"slices"
	"time"

	tracker "github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// Listen makes a service listen on ports of all addresses while it runs.
func (u *Units) Listen(name string, ports ...uint16) {
	u.change(name, func(s *unit) { s.ports = ports })
}

// Bind limits the ports of a service to one address.
func (u *Units) Bind(name string, ip netip.Addr) { u.change(name, func(s *unit) { s.bound = ip }) }

// Freeze stops a service's process, or continues it.
func (u *Units) Freeze(name string, frozen bool) { u.change(name, func(s *unit) { s.frozen = frozen }) }

// Occupy lets a client wait in the queue of a service, or lets the service accept it.
func (u *Units) Occupy(name string, busy bool) { u.change(name, func(s *unit) { s.busy = busy }) }

// Filter sets the firewall, which says whether a new connection may pass. With nil, all may.
func (u *Units) Filter(passes func(to netip.AddrPort) bool) {
	u.change("", func(*unit) { u.passes = passes })
}

// Respond sets the result of each later request for a URL.
func (u *Units) Respond(result error) { u.change("", func(*unit) { u.response = result }) }

// Request implements service.Manager.
func (u *Units) Request(context.Context, string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.response
}

// Processes implements service.Manager.
func (u *Units) Processes(cgroups []tracker.Cgroup) iter.Seq[tracker.Process] {
	u.mu.Lock()
	defer u.mu.Unlock()
	var all []tracker.Process
	for _, c := range cgroups {
		if s := u.all[c.Dir]; s.runs {
			all = append(all, tracker.Process{Stopped: s.frozen, Parent: 1})
		}
	}
	return slices.Values(all)
}

// Listeners implements service.Sockets.
func (u *Units) Listeners() (all []tcpport.Listener, _ error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.all {
		for _, port := range s.ports {
			l := tcpport.Listener{Addr: netip.AddrPortFrom(cmp.Or(s.bound, netip.IPv4Unspecified()), port), Cgroup: s.cgroup, Backlog: 128}
			if s.busy {
				l.Queued = 1
			}
			if s.runs {
				all = append(all, l)
			}
		}
	}
	return all, nil
}

// Close implements service.Sockets.
func (*Units) Close() {}

func (u *Units) answer(to netip.AddrPort) tcpport.Answer {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.passes != nil && !u.passes(to) {
		return tcpport.Dropped
	}
	for _, s := range u.all {
		if s.runs && slices.Contains(s.ports, to.Port()) {
			return tcpport.Accepted
		}
	}
	return tcpport.Refused
}

// knocks is the knock.Network of a machine. Only the other machine's firewall can stop a knock.
type knocks struct{ *Machine }

func (k knocks) Local(ip netip.Addr) bool { return k.w.Owner(ip) == k.Machine }

func (k knocks) Knock(_ netip.Addr, to netip.AddrPort, timeout time.Duration) (tcpport.Answer, error) {
	answer := tcpport.Dropped
	for _, m := range k.w.Machines {
		if m.IP == to.Addr() || m == k.w.Owner(to.Addr()) {
			answer = m.Units.answer(to)
		}
	}
	if answer == tcpport.Dropped {
		time.Sleep(timeout)
	}
	return answer, nil
}
