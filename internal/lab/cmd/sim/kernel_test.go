//go:build sim

package main

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
	"github.com/raftvip/raftvip/vip/viptest"
)

// A fakeKernel is the interfaces and the eBPF guard of one process. It says exactly when an
// address begins and ends to answer.
type fakeKernel struct {
	*viptest.Host
	*viptest.Guard
	// answers is told of each address whenever that may have changed.
	answers func(vip netip.Addr, yes bool)
	expiry  *time.Timer
	up      map[netip.Addr]bool

	// orphaned: the process is dead, and what is left of it in the simulation changes nothing.
	orphaned bool
	// thawed is closed when the process's calls go on; nil unless they are stalled.
	thawed chan struct{}
}

func newFakeKernel(own netip.Addr, answers func(netip.Addr, bool)) *fakeKernel {
	trace := &viptest.Trace{}
	k := &fakeKernel{Host: viptest.NewHost(trace, "eth0"), Guard: &viptest.Guard{Trace: trace}, answers: answers, up: map[netip.Addr]bool{}}
	k.Configure("eth0", own.String()+"/24")
	k.expiry = time.AfterFunc(time.Hour, k.look)
	return k
}

func (k *fakeKernel) look() {
	next := time.Hour
	for _, a := range vips {
		group, armed := k.Group(a)
		left := k.Deadline(group) - boottime.Now()
		if armed && left > 0 {
			next = min(next, left)
		}
		k.answers(a, k.up[a] && (!armed || left > 0))
	}
	k.expiry.Reset(next)
}

func (k *fakeKernel) powerOff() {
	k.orphaned = true
	clear(k.up)
	k.look()
	k.expiry.Stop()
}

// call is each change that the process makes.
func (k *fakeKernel) call(change func()) {
	if k.thawed != nil {
		<-k.thawed
	}
	if !k.orphaned {
		change()
		k.look()
	}
}

func (k *fakeKernel) Change(changes []vip.Change) (errs []error) {
	k.call(func() {
		errs = k.Host.Change(changes)
		clear(k.up)
		for _, prefix := range k.Has("eth0") {
			k.up[netip.MustParsePrefix(prefix).Addr()] = true
		}
	})
	return errs
}

func (k *fakeKernel) SetDeadline(group uint32, until time.Duration) {
	k.call(func() { k.Guard.SetDeadline(group, until) })
}

func (k *fakeKernel) Arm(group uint32, addrs []netip.Addr) (err error) {
	k.call(func() { err = k.Guard.Arm(group, addrs) })
	return err
}

func (k *fakeKernel) Disarm(group uint32, addrs []netip.Addr) (err error) {
	k.call(func() { err = k.Guard.Disarm(group, addrs) })
	return err
}

func (k *fakeKernel) Move(from, to uint32, addrs []netip.Addr) (err error) {
	k.call(func() { err = k.Guard.Move(from, to, addrs) })
	return err
}

func (*fakeKernel) Announce(vip.Link, netip.Addr) error    { return nil }
func (*fakeKernel) Kind() guard.Kind                       { return guard.BPFTCX }
func (*fakeKernel) Lateness() time.Duration                { return time.Millisecond }
func (*fakeKernel) AddressLifetime() time.Duration         { return 30 * time.Second }
func (*fakeKernel) Covers(int) error                       { return nil }
func (*fakeKernel) Hush(uint32)                            {}
func (*fakeKernel) Run(context.Context) error              { return errors.ErrUnsupported }
func (*fakeKernel) Status() guard.Status                   { return guard.Status{} }
func (*fakeKernel) Entries() ([]guard.Entry, error)        { return nil, errors.ErrUnsupported }
func (*fakeKernel) TryListen(uint32, netip.AddrPort) error { return errors.ErrUnsupported }

func (*fakeKernel) Listen(uint32, netip.AddrPort) (net.Listener, error) {
	return nil, errors.ErrUnsupported
}
