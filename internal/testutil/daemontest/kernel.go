package daemontest

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
	"github.com/raftvip/raftvip/vip/route"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A kernel is the interfaces and the eBPF guard of one process. It knows exactly when an address
// begins and ends to answer.
type kernel struct {
	*viptest.Host
	*viptest.Guard
	p      *process
	claims chan vip.Conflict

	// The fields below are guarded by the world's mutex.
	kind   guard.Kind
	expiry *time.Timer
	// added has each address that the daemon has ever added, and up those that are still there.
	added []netip.Addr
	up    map[netip.Addr]bool
	// thawed is closed when the process's calls go on. It is nil unless they are stalled.
	thawed      chan struct{}
	routes      []string
	connections connectionTable
	carry       carry
	fenced      map[netip.Addr]int
}

func newKernel(p *process) *kernel {
	k := &kernel{Host: viptest.NewHost(nil, Link), Guard: &viptest.Guard{}, p: p, claims: make(chan vip.Conflict), up: map[netip.Addr]bool{}}
	if p.w.Wiring != nil {
		p.w.Wiring.Boot(p.Machine, k.Host)
	} else {
		k.ChangeLink(Link, func(l *vip.Link) { l.MAC = p.MAC })
		k.Configure(Link, p.OwnIP().String()+"/24")
	}
	if p.secondIP.IsValid() {
		k.AddLink(SecondLink)
		k.Configure(SecondLink, p.secondIP.String()+"/24")
	}
	if p.w.Loopbacks {
		k.AddLink(placement.Loopback)
		k.ChangeLink(placement.Loopback, func(l *vip.Link) { l.MAC, l.NoARP = nil, true })
	}
	k.expiry = time.AfterFunc(time.Hour, func() {
		p.w.mu.Lock()
		defer p.w.mu.Unlock()
		k.evaluate()
	})
	return k
}

// Host returns the interfaces of the running daemon, for a test to change.
func (m *Machine) Host() *viptest.Host { return m.process.kernel.Host }

// isCard implements tiebreak.Env.IsCard.
func (p *process) isCard(index int) (bool, error) {
	links, err := p.kernel.Links()
	return slices.ContainsFunc(links, func(l vip.Link) bool { return l.Index == index && !slices.Contains(p.Tunnels, l.Name) }), err
}

// OwnIP returns the address that Link has at boot.
func (m *Machine) OwnIP() netip.Addr {
	if m.BehindNAT {
		return netip.AddrFrom4([4]byte{192, 0, 2, 200 + m.MAC[5]})
	}
	return m.IP
}

// OpenKernel implements daemon.Machine.
func (p *process) OpenKernel(c dataplane.Config) (*dataplane.Kernel, error) {
	kind, err := guard.ParseKind(c.Guard)
	if kind != guard.Off {
		kind = guard.BPFTCX
	}
	p.w.mu.Lock()
	p.kernel.kind = kind
	p.w.mu.Unlock()
	k := dataplane.Over(p.kernel, p.kernel, c.Log)
	k.Guard, k.Hearing, k.Routes, k.Connections = p.kernel, busyLinks{}, routeTable{p.kernel}, connectionKernel{p.kernel, k.Links.Current}
	if p.w.Loopbacks { // only a copy there answers without a gate
		k.Fence = p.kernel.fence
	}
	if err == nil {
		k.Leftovers, err = p.kernel.adopt(c)
	}
	return k, err
}

func (k *kernel) fence(links map[netip.Addr]int) error {
	k.call(func() { k.fenced = links })
	return nil
}

// Fences reports whether the guard drops the packets for an address that no gate covers. It needs World.Loopbacks.
func (m *Machine) Fences(addr netip.Addr) bool {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.process.kernel.fenced[addr] != 0
}

// evaluate tells the world which addresses answer now. The world's mutex is held.
func (k *kernel) evaluate() {
	next, m := time.Hour, k.p.Machine
	for _, a := range k.added {
		group, armed := k.Group(a)
		left := k.Deadline(group) - boottime.Now()
		if k.carry.addrs[a] {
			armed, left = true, k.carry.until-boottime.Now()
		}
		if armed && left > 0 {
			next = min(next, left)
		}
		answers := k.up[a] && (!armed || left > 0 || k.kind == guard.Off)
		if answers != slices.Contains(m.w.holders[a], m) {
			m.record("%s %v", map[bool]string{true: "answers", false: "silent"}[answers], a)
			m.w.setAnswers(m, a, answers)
		}
	}
	k.expiry.Reset(next)
}

func (k *kernel) powerOff() {
	k.p.w.mu.Lock()
	defer k.p.w.mu.Unlock()
	k.p.dead = true
	k.carry = carry{}
	clear(k.up)
	k.evaluate()
	k.added = nil
	k.expiry.Stop()
}

// thaw ends a stall. The world's mutex is held.
func (k *kernel) thaw() {
	if k.thawed != nil {
		close(k.thawed)
		k.thawed = nil
	}
}

// awaitThaw waits for the end of a stall. The world's mutex is held, but not meanwhile.
func (k *kernel) awaitThaw() {
	if thawed := k.thawed; thawed != nil {
		k.p.w.mu.Unlock()
		<-thawed
		k.p.w.mu.Lock()
	}
}

// call is each change that the process makes.
func (k *kernel) call(change func()) {
	k.p.w.mu.Lock()
	defer k.p.w.mu.Unlock()
	if k.awaitThaw(); !k.p.dead {
		change()
		k.evaluate()
	}
}

func (k *kernel) Change(changes []vip.Change) (errs []error) {
	k.call(func() {
		errs = k.Host.Change(changes)
		for i, c := range changes {
			if c.Address.Protocol == placement.LoopbackProtocol {
				continue // Cloud.Holder says which copy clients reach
			}
			// An address that changes its prefix length is added before it is deleted.
			a := c.Address.Prefix.Addr()
			present := c.Kind != vip.DeleteAddress || k.has(a)
			if errs != nil && errs[i] != nil || k.up[a] == present {
				continue
			}
			k.p.record("%s %v", map[bool]string{true: "add", false: "delete"}[present], a)
			if k.up[a] = present; !slices.Contains(k.added, a) {
				k.added = append(k.added, a)
			}
		}
	})
	return errs
}

func (k *kernel) has(addr netip.Addr) bool {
	links, _ := k.Links() // a test may make that fail, and then counts on the changes alone
	return slices.ContainsFunc(links, func(l vip.Link) bool {
		return slices.ContainsFunc(l.Addresses, func(a vip.KernelAddress) bool { return a.Prefix.Addr() == addr && a.Protocol == vip.AddrProtocol })
	})
}

func (k *kernel) SetDeadline(group uint32, until time.Duration) {
	k.call(func() { k.Guard.SetDeadline(group, until) })
}

func (k *kernel) Arm(group uint32, addrs []netip.Addr) (err error) {
	k.call(func() {
		if err = k.Guard.Arm(group, addrs); err == nil {
			maps.DeleteFunc(k.carry.addrs, func(a netip.Addr, _ bool) bool { return slices.Contains(addrs, a) })
		}
	})
	return err
}

func (k *kernel) Disarm(group uint32, addrs []netip.Addr) (err error) {
	k.call(func() { err = k.Guard.Disarm(group, addrs) })
	return err
}

func (k *kernel) Move(from, to uint32, addrs []netip.Addr) (err error) {
	k.call(func() { err = k.Guard.Move(from, to, addrs) })
	return err
}

func (k *kernel) Announce(l vip.Link, a netip.Addr) error {
	k.call(func() {
		if holders := k.p.w.holders[a]; len(holders) > 0 && !slices.Contains(holders, k.p.Machine) {
			k.p.w.strays++
		}
		if k.p.record("announce %v", a); k.p.w.Wiring != nil {
			k.p.w.Wiring.Announce(k.p.Machine, l.Name, a)
		}
	})
	return nil
}

func (k *kernel) Kind() guard.Kind {
	k.p.w.mu.Lock()
	defer k.p.w.mu.Unlock()
	return k.kind
}

func (k *kernel) Status() guard.Status {
	return guard.Status{Kind: k.Kind(), Armed: len(k.Armed()), Lateness: k.Lateness()}
}

func (*kernel) Lateness() time.Duration                { return time.Millisecond }
func (*kernel) AddressLifetime() time.Duration         { return 30 * time.Second }
func (*kernel) Covers(int) error                       { return nil }
func (*kernel) CloseListeners(uint32)                  {}
func (*kernel) Run(ctx context.Context) error          { <-ctx.Done(); return nil }
func (*kernel) Entries() ([]guard.Entry, error)        { return nil, errors.ErrUnsupported }
func (*kernel) TryListen(uint32, netip.AddrPort) error { return errors.ErrUnsupported }

func (*kernel) Listen(uint32, netip.AddrPort) (net.Listener, error) {
	return nil, errors.ErrUnsupported
}

// busyLinks is the dataplane.TrafficWatch of links that always have traffic.
type busyLinks struct{}

func (busyLinks) Heard(int) bool                            { return true }
func (busyLinks) Forget(int)                                {}
func (busyLinks) Tell(func(int))                            {}
func (busyLinks) Follow(map[string]netip.Addr)              {}
func (busyLinks) Settling() string                          { return "" }
func (busyLinks) Run(ctx context.Context, _ vip.Host) error { <-ctx.Done(); return nil }

// routeTable is the route.Kernel of a kernel.
type routeTable struct{ k *kernel }

func (t routeTable) Missing(items []route.Item) (missing []route.Item, _ error) {
	t.k.call(func() {
		missing = slices.DeleteFunc(slices.Clone(items), func(i route.Item) bool { return slices.Contains(t.k.routes, i.String()) })
	})
	return missing, nil
}

func (t routeTable) Add(i route.Item) (err error) {
	t.k.call(func() {
		if slices.Contains(t.k.routes, i.String()) {
			err = route.ErrExists
			return
		}
		t.k.routes = append(t.k.routes, i.String())
		t.k.p.record("add %v", i)
	})
	return err
}

func (t routeTable) Remove(i route.Item) (err error) {
	t.k.call(func() {
		at := slices.Index(t.k.routes, i.String())
		if at < 0 {
			err = route.ErrGone
			return
		}
		t.k.routes = slices.Delete(t.k.routes, at, at+1)
		t.k.p.record("delete %v", i)
	})
	return err
}
