package daemontest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
)

// BeginRestart is the first half of "systemctl restart", and does not wait. Start is the second half.
func (m *Machine) BeginRestart() {
	m.process.restarting.Store(true)
	m.process.term()
}

// Restart is "systemctl restart". It reports whether the daemon has left its addresses in place.
func (m *Machine) Restart() (inPlace bool) {
	m.w.judge.Helper()
	m.BeginRestart()
	inPlace = m.AwaitExit()
	m.Start()
	m.AwaitReady()
	return inPlace
}

// AwaitExit waits for the end of the daemon, and reports whether it has left its addresses in place.
func (m *Machine) AwaitExit() (inPlace bool) {
	m.w.judge.Helper()
	m.w.must(m.Wait())
	return m.process.exited.Load()
}

// AwaitReady returns when "systemctl start" would.
func (m *Machine) AwaitReady() {
	m.w.judge.Helper()
	select {
	case <-m.process.ready:
	case <-time.After(Patience):
		m.w.must(fmt.Errorf("the daemon of %s does not become ready", m.Name))
	}
}

// inPlaceHost is the inplace.Host of a process.
type inPlaceHost struct{ *process }

func (h inPlaceHost) Restarting(context.Context) bool { return h.restarting.Load() }
func (inPlaceHost) AllowStop()                        {}

func (h inPlaceHost) Check(context.Context) error {
	if h.NotInPlace != "" {
		return errors.New(h.NotInPlace)
	}
	return nil
}

func (h inPlaceHost) Leave(n inplace.Note) error {
	h.kernel.call(func() { h.kernel.carry.note = &n })
	return nil
}

func (h inPlaceHost) Take() (n *inplace.Note, _ error) {
	h.kernel.call(func() { n, h.kernel.carry.note = h.kernel.carry.note, nil })
	return n, nil
}

// Exit is Kill from within the daemon.
func (h inPlaceHost) Exit() {
	time.Sleep(time.Nanosecond) // time passes only when no goroutine is writing
	if h.isDead() {
		return
	}
	h.exited.Store(true)
	h.killNow()
	// Its goroutines would try to pass the groups and the third vote on, for longer than the next process may take.
	node, keeper := h.daemon.Load().Node(), h.daemon.Load().Tiebreak().Keeper()
	if peer := keeper.Status().PeerID; peer != "" {
		_, err := keeper.Answer(peer, pair.Note{Condition: pair.Condition{Stopping: true}, Process: "none"})
		h.w.must(err)
	}
	for _, id := range node.Groups() {
		if g := node.Group(id); g != nil {
			g.FenceOut("the process has exited")
		}
	}
}

// carry is what a kernel keeps from one process to the next. The world's mutex guards it.
type carry struct {
	note  *inplace.Note
	until time.Duration
	addrs map[netip.Addr]bool
}

// kernelFor returns the kernel of a new process: the last one if that still carries a lease, and otherwise a fresh one.
func (m *Machine) kernelFor(p *process) *kernel {
	if m.process == nil {
		return newKernel(p)
	}
	k := m.process.kernel
	m.w.mu.Lock()
	carries := k.carry.until > boottime.Now()
	if carries {
		k.p, k.Guard = p, &viptest.Guard{}
		k.rearm()
	}
	m.w.mu.Unlock()
	if carries {
		return k
	}
	k.powerOff()
	return newKernel(p)
}

// rearm puts the addresses that a dead process had taken back under the carried lease again.
func (k *kernel) rearm() {
	for a, up := range k.up {
		if up {
			k.carry.addrs[a] = true
		}
	}
}

// adopt is the part of dataplane.Open that keeps or removes what the last process has left.
func (k *kernel) adopt(c dataplane.Config) ([]vip.Leftover, error) {
	until := k.Carried()
	if until == 0 {
		return nil, nil
	}
	if until == c.Carried && until > boottime.Now() {
		return vip.Leftovers(k, "")
	}
	time.Sleep(until - boottime.Now())
	_, err := vip.RemoveLeftovers(k, "", nil)
	k.call(func() { k.carry, k.routes = carry{}, nil })
	return nil, err
}

// Carry implements dataplane.Carrier, as do EndCarry and Carried.
func (k *kernel) Carry(groups []uint32, until time.Duration) (err error) {
	k.call(func() {
		addrs := make(map[netip.Addr]bool)
		for _, a := range k.Armed() {
			if group, _ := k.Group(a); !slices.Contains(groups, group) {
				err = fmt.Errorf("%s is armed for another group", a)
				return
			}
			addrs[a] = true
		}
		k.carry.until, k.carry.addrs = until, addrs
	})
	return err
}

func (k *kernel) EndCarry() { k.call(func() { k.carry.until = 0 }) }

func (k *kernel) Carried() time.Duration {
	k.p.w.mu.Lock()
	defer k.p.w.mu.Unlock()
	return k.carry.until
}
