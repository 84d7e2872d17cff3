package daemontest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

func (p *process) Facts() machine.Facts             { return machine.Facts{} }
func (p *process) Platform() machine.Platform       { return "" }
func (p *process) Keepalived() []keepalived.Process { return p.Machine.Keepalived }

// Port implements daemon.Network.
func (p *process) Port() net.Listener {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	l := newListener(&p.w.mu, net.TCPAddrFromAddrPort(netip.AddrPortFrom(p.IP, Port)))
	if !p.dead {
		p.w.Net.listeners[p.IP] = l
	}
	return l
}

// Dial implements daemon.Network.
func (p *process) Dial(ctx context.Context, _ *net.Dialer, _, address string) (net.Conn, error) {
	conn, err := p.w.Net.dial(ctx, p.IP, address)
	if err == nil && p.isDead() {
		p.w.Net.discard(conn)
		return nil, errRefused
	}
	return conn, err
}

// service is the systemd.Manager of a machine.
type service struct{ *process }

func (s service) Ready()      { s.notify("ready") }
func (s service) Reloading()  { s.notify("reloading") }
func (s service) Stopping()   { s.notify("stopping") }
func (service) Alive()        {}
func (service) Status(string) {}
func (service) Listens() bool { return true }

func (s service) Waiting(text string) {
	s.notify("waiting: " + text)
	s.started()
}

func (s service) notify(state string) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	if !s.dead {
		s.record("systemd %s", state)
	}
}

// inspector is the server.Host of a machine.
type inspector struct{ *process }

// neighbour returns the MAC address of another machine that answers this one for an address.
func (i inspector) neighbour(ip netip.Addr) (net.HardwareAddr, bool) {
	i.w.mu.Lock()
	defer i.w.mu.Unlock()
	for _, m := range i.w.Machines {
		if m != i.Machine && (m.IP == ip || slices.Contains(i.w.holders[ip], m)) && i.w.LAN.passes(i.Machine, m) && i.w.LAN.passes(m, i.Machine) {
			return m.MAC, true
		}
	}
	return nil, false
}

func (i inspector) ProbeConflict(ctx context.Context, _ string, ip netip.Addr) (net.HardwareAddr, bool, error) {
	err := wait.Sleep(ctx, 2*frameDelay)
	mac, found := i.neighbour(ip)
	return mac, found, err
}

// AskMachine knows only the machines of the world.
func (i inspector) AskMachine(ctx context.Context, _ vip.Link, mac net.HardwareAddr, _, ip netip.Addr) (bool, error) {
	from, found, err := i.ProbeConflict(ctx, Link, ip)
	return found && slices.Equal(from, mac), err
}

func (i inspector) Observe(ctx context.Context, _ string, ip netip.Addr, every time.Duration) (vip.Observation, error) {
	return i.Reach(ctx, ip, every)
}

func (i inspector) Reach(ctx context.Context, ip netip.Addr, every time.Duration) (vip.Observation, error) {
	seen := vip.Observation{Began: time.Now()}
	last := seen.Began
	for wait.Sleep(ctx, every) == nil {
		seen.Asked++
		mac, found := i.neighbour(ip)
		if !found {
			continue
		}
		gap := time.Since(last) - every
		seen.Answers++
		if seen.Answers == 1 {
			seen.First = gap
		}
		seen.Gaps, last = append(seen.Gaps, gap), time.Now()
		if !slices.ContainsFunc(seen.Holders, func(h net.HardwareAddr) bool { return slices.Equal(h, mac) }) {
			seen.Holders = append(seen.Holders, mac)
		}
	}
	seen.Silent = time.Since(last)
	seen.Gaps = append(seen.Gaps, seen.Silent)
	slices.Sort(seen.Gaps)
	slices.Reverse(seen.Gaps)
	seen.Gaps = seen.Gaps[:min(len(seen.Gaps), 10)]
	return seen, nil
}

func (i inspector) Connect(ctx context.Context, address string) error {
	conn, err := i.Dial(ctx, nil, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// Hello is not simulated.
func (inspector) Hello(context.Context, string, pki.Secret, *pki.External, string) (cluster.Hello, error) {
	return cluster.Hello{}, errors.ErrUnsupported
}

func (i inspector) Gather(ctx context.Context, s doctor.Subject) (doctor.Facts, error) {
	if i.SlowTables.Load() {
		<-ctx.Done()
		return doctor.Facts{}, ctx.Err()
	}
	link := doctor.Interface{Name: Link, Index: 1, MTU: 1500, Up: true, Running: true, Multicast: true, Addresses: []netip.Prefix{netip.PrefixFrom(i.IP, 24)}}
	return doctor.Facts{
		Name: s.Name, Address: s.Address, Witness: s.Witness, Interfaces: []doctor.Interface{link},
		Guard: s.Guard, DataDir: s.DataDir, Fsync: time.Millisecond, Heartbeat: s.Heartbeat, ServedOtherwise: i.ForwardsPorts.Load(),
	}, nil
}

// Probe sends nothing: the simulated network carries neither multicast nor VRRP.
func (i inspector) Probe(ctx context.Context, _ doctor.Subject, _ doctor.Plan) (doctor.Probed, error) {
	if err := wait.Sleep(ctx, doctor.ProbeLasts); err != nil {
		return doctor.Probed{}, err
	}
	i.Probes.Add(1)
	return doctor.Probed{}, nil
}

func (inspector) LocalRoute(netip.Addr) (string, bool) { return "", false }

func (inspector) KeepalivedAtNextBoot(context.Context, []netip.Addr) []keepalived.Warning { return nil }

func (inspector) KeepalivedDropIns() []string { return nil }

func (inspector) UnitsOfProcesses(string) map[int]string { return nil }

func (i inspector) HasDefaultRoute(bool) (bool, error) { return !i.NoDefaultRoute.Load(), nil }

func (i inspector) NewConflictListener(_ *slog.Logger, sink func(vip.Conflict)) conflict.Listener {
	return conflictListener{i.kernel, sink}
}

// A conflictListener passes on the claims that Machine.HearClaim injects.
type conflictListener struct {
	kernel *kernel
	sink   func(vip.Conflict)
}

func (conflictListener) Listen([]netip.Addr) {}

func (l conflictListener) Run(ctx context.Context) error {
	for {
		select {
		case claim := <-l.kernel.claims:
			l.sink(claim)
		case <-ctx.Done():
			return nil
		}
	}
}

// HearClaim delivers another machine's ARP packet for an address to the running daemon.
func (m *Machine) HearClaim(c vip.Conflict) { m.process.kernel.claims <- c }
