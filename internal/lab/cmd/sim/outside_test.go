//go:build sim

package main

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/wait"
)

// router is the switch, the gateway and the register of a pair. ARP passes through it, so a cut
// between two nodes blocks only their connections. Two nodes that reach the gateway therefore hear
// each other's ARP, which is the condition under which the LAN tie-breaker promises P1.
var router = netip.MustParseAddr("192.0.2.254")

// outside is what a pair has besides its nodes.
type outside struct {
	cells map[string]string
	store storeFault
	wires []*wire
	// split means that each node reaches only the gateway.
	split bool
}

// A storeFault is the condition of the register. The zero value is healthy.
type storeFault struct {
	// slow is the longest delay of a request, and of its reply.
	slow time.Duration
	// lateBy makes a create fail at once, and take effect up to that much later.
	lateBy time.Duration
	absent bool
	// unmounted makes the store an empty one in which every create succeeds.
	unmounted bool
}

// An access is the lan.Network and the pair.Register of one process.
type access struct {
	n *node
	p *process
}

func (w *world) sends(n *node) bool    { return w.net.cuts[direction{n.ip, router}] == 0 }
func (w *world) receives(n *node) bool { return w.net.cuts[direction{router, n.ip}] == 0 }

func (access) Run(ctx context.Context) error { <-ctx.Done(); return nil }

// request runs serve in the store, even if the caller has given up or died by then.
func (a access) request(ctx context.Context, serve func()) error {
	w := a.n.w
	if a.p.kernel.orphaned || w.outside.store.absent {
		return errors.Join(wait.Sleep(ctx, time.Millisecond), errors.New("connection refused"))
	}
	travel := func(d direction) {
		for time.Sleep(w.net.latency(d) + w.upTo(w.outside.store.slow+1)); w.net.cuts[d] > 0; {
			time.Sleep(heartbeat / 3)
		}
	}
	replied := make(chan struct{})
	go func() {
		travel(direction{a.n.ip, router})
		serve()
		travel(direction{router, a.n.ip})
		close(replied)
	}()
	select {
	case <-replied:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a access) Create(ctx context.Context, cell, value string) (created bool, err error) {
	o := &a.n.w.outside
	create := func() {
		if created = o.cells[cell] == ""; created {
			o.cells[cell] = value
		}
	}
	switch {
	case o.store.lateBy > 0:
		time.AfterFunc(a.n.w.upTo(o.store.lateBy), create)
		return false, context.DeadlineExceeded
	case o.store.unmounted:
		return true, nil
	}
	err = a.request(ctx, create)
	return created && err == nil, err
}

func (a access) Read(ctx context.Context, cell string) (value string, found bool, err error) {
	o := &a.n.w.outside
	if err := a.request(ctx, func() { value = o.cells[cell] }); err != nil || o.store.unmounted {
		return "", false, err
	}
	return value, value != "", nil
}

func (a access) Gateway(string, []lan.Target) (lan.Gateway, error) {
	return lan.Gateway{Link: "eth0", Addr: router, Source: a.n.ip}, nil
}

func (a access) MACs() []string { return []string{a.n.name} }

func (a access) Open() lan.Wire {
	c := &wire{access: a}
	a.n.w.outside.wires = append(a.n.w.outside.wires, c)
	return c
}

// A wire is a lan.Wire. A frame that meets a cut is lost.
type wire struct {
	access
	listening, answered bool
	frames              []lan.Frame
}

// frameDelay is how long a frame is in flight.
const frameDelay = 300 * time.Microsecond

// broadcast delivers a frame to the other nodes. Their kernels answer a probe, even without a process.
func (w *world) broadcast(from *node, t lan.Target, probe bool) {
	if !w.sends(from) || w.outside.split {
		return
	}
	time.AfterFunc(frameDelay, func() {
		for _, c := range w.outside.wires {
			if c.n != from && c.listening && w.receives(c.n) {
				c.frames = append(c.frames, lan.Frame{Target: t, MAC: from.name, Probe: probe})
			}
		}
		for _, n := range w.holders[t.Addr] {
			if probe && n != from && w.receives(n) {
				w.broadcast(n, t, false)
			}
		}
	})
}

func (c *wire) Listen(string) error { c.listening = true; return nil }

func (c *wire) Probe(t lan.Target) error {
	if !c.p.kernel.orphaned {
		c.n.w.broadcast(c.n, t, true)
	}
	return nil
}

func (c *wire) Receive() (frames []lan.Frame) {
	frames, c.frames = c.frames, nil
	return frames
}

func (c *wire) Ask(lan.Gateway) error {
	if w := c.n.w; w.sends(c.n) {
		time.AfterFunc(2*frameDelay, func() { c.answered = c.answered || w.receives(c.n) })
	}
	return nil
}

func (c *wire) Answered(lan.Gateway) (answered bool) {
	answered, c.answered = c.answered, false
	return answered
}

func (c *wire) Close() {
	o := &c.n.w.outside
	o.wires = slices.DeleteFunc(o.wires, func(other *wire) bool { return other == c })
}
