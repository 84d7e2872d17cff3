package daemontest

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pair/lan"
)

// Router is the switch and the gateway. ARP passes through it, so a cut between two machines blocks
// only their connections. Two machines that reach the gateway therefore hear each other's ARP,
// which is the condition under which the LAN tie-breaker promises one owner.
var Router = netip.MustParseAddr("192.0.2.254")

// frameDelay is how long a frame is in flight.
const frameDelay = 300 * time.Microsecond

// A LAN carries the frames of "tiebreak lan". The world's mutex guards it.
type LAN struct {
	w     *World
	wires []*wire
	// split means that each machine reaches only the gateway.
	split bool
}

// Split isolates the switch ports from each other. It does not cut the daemons' connections.
func (l *LAN) Split() (heal func()) {
	set := func(split bool) { l.w.Net.change(func() { l.split = split }) }
	set(true)
	return func() { set(false) }
}

func (l *LAN) sends(m *Machine) bool    { return l.w.Net.cuts[Direction{m.IP, Router}] <= 0 }
func (l *LAN) receives(m *Machine) bool { return l.w.Net.cuts[Direction{Router, m.IP}] <= 0 }

func (l *LAN) passes(from, to *Machine) bool { return !l.split && l.sends(from) && l.receives(to) }

func (l *LAN) after(d time.Duration, f func()) {
	time.AfterFunc(d, func() {
		l.w.mu.Lock()
		defer l.w.mu.Unlock()
		f()
	})
}

// broadcast delivers a frame to the other machines. Their kernels answer a probe, even without a process.
func (l *LAN) broadcast(from *Machine, t lan.Target, probe bool) {
	if !l.sends(from) || l.split {
		return
	}
	l.after(frameDelay, func() {
		for _, c := range l.wires {
			if c.Machine != from && c.listening && l.receives(c.Machine) {
				c.frames = append(c.frames, lan.Frame{Target: t, MAC: from.MAC.String(), Probe: probe})
			}
		}
		for _, m := range l.w.holders[t.Addr] {
			if probe && m != from && l.receives(m) {
				l.broadcast(m, t, false)
			}
		}
	})
}

// A lanPort is the lan.Network of one process.
type lanPort struct{ *process }

func (p lanPort) Gateway(string, []lan.Target) (lan.Gateway, error) {
	return lan.Gateway{Link: Link, Addr: Router, Source: p.IP}, nil
}

func (p lanPort) MACs() []string { return []string{p.MAC.String()} }

func (p lanPort) Open() lan.Wire {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	c := &wire{process: p.process}
	p.w.LAN.wires = append(p.w.LAN.wires, c)
	return c
}

// A wire is a lan.Wire. A frame that meets a cut is lost.
type wire struct {
	*process
	listening, answered bool
	frames              []lan.Frame
}

func (c *wire) Listen(string) error {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.listening = true
	return nil
}

func (c *wire) Probe(t lan.Target) error {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	if !c.dead {
		c.w.LAN.broadcast(c.Machine, t, true)
	}
	return nil
}

func (c *wire) Receive() (frames []lan.Frame) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	frames, c.frames = c.frames, nil
	return frames
}

func (c *wire) Ask(lan.Gateway) error {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	if l := c.w.LAN; l.sends(c.Machine) {
		l.after(2*frameDelay, func() { c.answered = c.answered || l.receives(c.Machine) })
	}
	return nil
}

func (c *wire) Answered(lan.Gateway) (answered bool) {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	answered, c.answered = c.answered, false
	return answered
}

func (c *wire) Close() {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.LAN.wires = slices.DeleteFunc(c.w.LAN.wires, func(other *wire) bool { return other == c })
}
