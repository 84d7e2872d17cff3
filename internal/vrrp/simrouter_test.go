package vrrp

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner/gates"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// This file has the two daemons of a simulated site: raftvip's Hybrid, and a model of keepalived.

// A simRouter is a vrrpnet.Router without sockets: the real state machine on a simulated LAN.
type simRouter struct {
	*vrrpcompat.Machine
	host   *simHost
	sink   vrrpnet.Sink // nil under keepalived
	status vrrpnet.Status
	// changed is set where a vrrpnet.Router would wake the owner's loop.
	changed bool
}

func newSimRouter(h *simHost, c vrrpcompat.MachineConfig, sink vrrpnet.Sink) *simRouter {
	c.Source = h.addr
	h.router = &simRouter{Machine: vrrpcompat.NewMachine(c), host: h, sink: sink}
	h.router.apply(h.router.Startup(h.now))
	return h.router
}

func (r *simRouter) apply(actions []vrrpcompat.Action) {
	if r.status.State != r.State() {
		r.status.State, r.status.Since, r.changed = r.State(), r.host.now, true
	}
	for _, a := range actions {
		switch a := a.(type) {
		case vrrpcompat.BecomeBackup:
			if r.sink != nil {
				r.sink.Backup(a.Reason)
			}
		case vrrpcompat.SendAdvertisement:
			if to := r.host.other.router; to != nil {
				to.hear(r.host.addr, a.Priority)
			}
		}
	}
}

func (r *simRouter) hear(from netip.Addr, priority uint8) {
	now := r.host.now
	if priority == vrrpcompat.PriorityLeaving {
		r.status.LastResigned = now
	} else {
		r.status.LastHeard = vrrpnet.Speaker{Addr: from, Priority: priority, Interval: time.Second, HeardAt: now}
	}
	_, before, _, _, _ := r.Master()
	actions := r.Receive(now, vrrpcompat.Advertisement{Priority: priority, Interval: time.Second}, from)
	_, after, _, _, _ := r.Master()
	r.changed = r.changed || before != after
	r.apply(actions)
}

func (r *simRouter) Status() vrrpnet.Status {
	st := r.status
	st.Source, st.Priority, st.Entitled, st.Willing = r.host.addr, r.Priority(), r.Entitled(), r.Willing(r.host.now)
	if addr, priority, interval, heardAt, ok := r.Master(); ok {
		st.Other = &vrrpnet.Speaker{Addr: addr, Priority: priority, Interval: interval, HeardAt: heardAt}
	}
	return st
}

func (r *simRouter) BecomeOwner(fellow bool) { r.apply(r.Machine.BecomeOwner(r.host.now, fellow)) }
func (r *simRouter) LeaveOwner(handedOver bool) {
	r.apply(r.Machine.LeaveOwner(r.host.now, handedOver))
}
func (r *simRouter) SetPriority(p uint8)            { r.apply(r.Machine.SetPriority(r.host.now, p)) }
func (*simRouter) Run(context.Context) error        { return nil }
func (*simRouter) SetAddresses([]netip.Addr) error  { return nil }
func (*simRouter) Reconfigure(vrrpnet.Config) error { return nil }
func (*simRouter) Changed() <-chan struct{}         { return nil }

// simFile returns the file of a host, with further lines in its instance.
func simFile(s site, priority int, lines string) (*config.Config, error) {
	text := ""
	if w := s.script; w.tests != noScript {
		text = fmt.Sprintf("vrrp_script S {\nscript /bin/true\ninterval %v\nfall %d\nweight %d\n}\n", w.interval.Seconds(), w.fall, w.weight)
		lines += "track_script {\nS\n}\n"
	}
	text += fmt.Sprintf("vrrp_instance V {\nvrrp hybrid\ninterface eth0\nvirtual_router_id 51\npriority %d\n%svirtual_ipaddress {\n192.0.2.10/24\n}\n}\n", priority, lines)
	c, diags := config.LoadBytes("simulated", []byte(text), config.Options{HostName: "h"})
	if c == nil {
		return nil, fmt.Errorf("load the file of %v: %v", s, diags)
	}
	return c, nil
}

// A simDaemon runs the VRRP router of a host.
type simDaemon interface {
	// step reports whether the host answers for the address.
	step() (answers bool)
}

// simKeepalived knows only the weighted script.
type simKeepalived struct{ *simHost }

func startKeepalived(h *simHost) simDaemon {
	c := settingsOf(h.file.Instances[0]).machine
	c.Hybrid, c.Priority = false, uint8(h.priority())
	newSimRouter(h, c, nil)
	return simKeepalived{h}
}

func (k simKeepalived) step() bool {
	k.router.SetPriority(uint8(k.priority()))
	return k.router.State() == vrrpcompat.Master
}

// simRaftvip is the only member of a cluster. Like the owner's loop, it runs after each change and once a second.
type simRaftvip struct {
	*Hybrid
	host         *simHost
	state        *state.State
	tracker      simTracker
	ownsFrom     time.Duration
	lastServices Services
	lastPriority int
}

func startRaftvip(h *simHost) simDaemon {
	r := &simRaftvip{host: h, state: &state.State{Instances: placement.InstancesOf(h.file)}, ownsFrom: h.now + 500*time.Millisecond}
	r.Hybrid = &Hybrid{
		log: slog.New(slog.DiscardHandler), routers: map[string]*virtualRouter{}, began: h.now,
		holdings: gates.NewHoldings(gates.New(vip.NewGate(nil, 0, nil)), &fakeHolding{}, func() {}),
		config:   func() *config.Config { return h.file }, report: r.checks, services: func() Services { return r.lastServices },
		members: func() map[string][]Member { return nil }, now: func() time.Duration { return h.now },
		newSlot: func() (*gates.Slot, error) {
			return &gates.Slot{Gate: vip.NewGate(nil, 1, func() time.Duration { return 0 }), Holding: &fakeHolding{}}, nil
		},
		newSpeaker: func(_ string, s speakerSettings, _ []netip.Addr, priority uint8, sink vrrpnet.Sink) (speaker, error) {
			s.machine.Priority = priority
			return newSimRouter(h, s.machine, sink), nil
		},
	}
	return r
}

func (r *simRaftvip) checks() check.Report {
	h := r.host
	in := check.InstanceReport{Name: "V", Base: h.file.Instances[0].Priority, Effective: h.priority(), Ready: true}
	if h.script.tests != noScript {
		in.Degraded = h.scriptFails()
		in.Terms = []check.Term{{Kind: check.KindScript, Name: "S", Weight: h.script.weight, Known: true, OK: !in.Degraded}}
	}
	return check.Report{Instances: []check.InstanceReport{in}}
}

func (r *simRaftvip) step() bool {
	h := r.host
	services := r.tracker.step(h)
	due := h.router == nil || h.now%time.Second == 0 || h.now == r.ownsFrom || services != r.lastServices || h.priority() != r.lastPriority
	r.lastServices, r.lastPriority = services, h.priority()
	for due || h.router.changed {
		if due = false; h.router != nil {
			h.router.changed = false
		}
		r.Follow(r.state, h.now > r.ownsFrom)
		r.Decide(h.now >= r.ownsFrom, false, nil)
	}
	return r.routers["V"].slot.Permitted()
}

// A simTracker sees an application as package service does: a unit's marker at once, systemd's state at each
// question, and a URL after two equal results.
type simTracker struct {
	known, down, starting, sawRetry bool
	since, askAt                    time.Duration
	doubts                          int
}

func (t *simTracker) step(h *simHost) Services {
	const newFor, askOften, askWhileDown = 10 * time.Second, 3 * time.Second, 10 * time.Second
	down := t.down
	switch {
	case !h.onlyCheck:
		down = h.unit != unitActive
	case !t.known:
		down = !h.listens
	case t.down != h.listens:
		t.doubts = 0
	case t.doubts > 0 || h.now%time.Second == 0:
		if t.doubts++; t.doubts > 6 {
			down = !down
		}
	}
	if !t.known || down != t.down {
		t.known, t.down, t.since, t.askAt, t.doubts = true, down, h.now, h.now, 0
	}
	if h.now >= t.askAt {
		t.starting, t.askAt = h.unit == unitStarting, h.now+askOften
		t.sawRetry = h.unit == unitRetrying || h.unit == unitStarting && t.sawRetry
		if h.unit == unitStopped && h.now-t.since >= newFor-askOften {
			t.askAt = h.now + askWhileDown
		}
	}
	return Services{
		Down: t.down, New: !t.down && h.now-t.since < newFor, MayBeStarting: !t.down || h.onlyCheck || t.starting,
		UnitStarting: t.down && !h.onlyCheck && t.starting, Crashed: (h.crashes || t.sawRetry) && !h.onlyCheck,
		HasMasterHook: h.hook != noHook, HooksBusy: h.hookEnds > h.now,
	}
}
