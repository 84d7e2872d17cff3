package vrrp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// This file simulates the two machines of a site, with their application, script and hooks, and a client.

const (
	simTick   = 100 * time.Millisecond
	hookTakes = 500 * time.Millisecond
)

type unitState int

const (
	unitStopped unitState = iota
	unitStarting
	unitRetrying // systemd waits for RestartSec
	unitActive
)

// A simSite is a node and its keepalived peer.
type simSite struct {
	site
	now        time.Duration
	node, peer *simHost
	agenda     []simAction // sorted by time
	// outage is the time for which the client was not served, and moves counts the changes of master.
	outage time.Duration
	moves  int
	master *simHost // the last one
}

type simAction struct {
	at time.Duration
	do func()
}

func (s *simSite) after(d time.Duration, do func()) {
	at, _ := slices.BinarySearchFunc(s.agenda, s.now+d+1, func(a simAction, t time.Duration) int { return cmp.Compare(a.at, t) })
	s.agenda = slices.Insert(s.agenda, at, simAction{s.now + d, do})
}

func (s *simSite) run(d time.Duration) {
	for end := s.now + d; s.now < end; s.now += simTick {
		for len(s.agenda) > 0 && s.agenda[0].at <= s.now {
			next := s.agenda[0]
			s.agenda = s.agenda[1:]
			next.do()
		}
		s.peer.step()
		s.node.step()
		for _, h := range []*simHost{s.node, s.peer} {
			if h.answers && !h.other.answers && h != s.master {
				s.master = h
				s.moves++
			}
		}
		if !s.node.serves() && !s.peer.serves() {
			s.outage += simTick
		}
	}
}

type simHost struct {
	*simSite
	addr  netip.Addr
	other *simHost
	file  *config.Config

	launch  func(*simHost) simDaemon
	daemon  simDaemon // nil while it is stopped
	router  *simRouter
	answers bool

	unit    unitState
	listens bool
	primary bool
	// startTakes is the time until the application listens, or with startFails until systemd gives up.
	startTakes time.Duration
	startFails bool
	// bindsAddress means that a start fails unless the host has the address, and that systemd then retries.
	bindsAddress bool
	// crashes means that no stop of the application is the operator's.
	crashes bool
	// starts identifies the start in progress, which a stop cancels.
	starts int

	// failures counts the script's failures in a row, and scriptAt is its next run.
	failures int
	scriptAt time.Duration
	hookEnds time.Duration
}

func (h *simHost) serves() bool { return h.answers && h.listens && (h.primary || !h.hasRoles()) }

func (h *simHost) setUnit(to unitState, listens bool) {
	h.unit, h.listens = to, listens
	h.starts++
}

func (h *simHost) stopUnit() { h.setUnit(unitStopped, false) }

func (h *simHost) startUnit() {
	if h.unit != unitStopped {
		return
	}
	h.setUnit(unitStarting, false)
	start := h.starts
	h.after(h.startTakes, func() {
		switch {
		case start != h.starts:
		case h.startFails:
			h.stopUnit()
		case h.bindsAddress && !h.answers:
			h.retryStart()
		default:
			h.setUnit(unitActive, true)
		}
	})
}

// retryStart starts the unit again after RestartSec, unless a hook stops it meanwhile.
func (h *simHost) retryStart() {
	const restartAfter = 1100 * time.Millisecond // the attempts must not keep step with the tracker's questions
	h.setUnit(unitRetrying, false)
	start := h.starts
	h.after(restartAfter, func() {
		if start == h.starts {
			h.stopUnit()
			h.startUnit()
		}
	})
}

func (h *simHost) startDaemon() {
	h.failures, h.scriptAt = 0, h.now+h.script.interval
	if !h.scriptPasses() { // the first result needs no repetition
		h.failures = h.script.fall
	}
	h.daemon = h.launch(h)
	h.runHook()
}

func (h *simHost) stopDaemon() {
	h.router.apply(h.router.Shutdown(h.now))
	h.daemon, h.router, h.answers = nil, nil, false
}

func (h *simHost) losePower() {
	h.daemon, h.router, h.answers = nil, nil, false
	h.stopUnit()
}

// boot starts the application too, because its unit is enabled.
func (h *simHost) boot() {
	h.startUnit()
	h.startDaemon()
}

func (h *simHost) scriptPasses() bool {
	switch h.script.tests {
	case testsService:
		return h.listens
	case testsRole:
		return h.listens && h.primary
	}
	return h.script.tests != alwaysFails
}

func (h *simHost) scriptFails() bool {
	return h.script.tests != noScript && h.failures >= h.script.fall
}

func (h *simHost) priority() int {
	if h.scriptFails() {
		return h.file.Instances[0].Priority + h.script.weight
	}
	return h.file.Instances[0].Priority
}

func (h *simHost) runHook() {
	if h.hook == noHook {
		return
	}
	h.hookEnds = h.now + hookTakes
	master := h.answers
	h.after(hookTakes, func() {
		switch {
		case h.hook == hookStarts && master:
			h.startUnit()
		case h.hook == hookStarts:
			h.stopUnit()
		case h.hook == hookPromotes && h.listens:
			h.primary = master
		}
	})
}

func (h *simHost) step() {
	if h.daemon == nil {
		return
	}
	if h.now >= h.scriptAt {
		h.scriptAt += h.script.interval
		h.failures++
		if h.scriptPasses() {
			h.failures = 0
		}
	}
	if h.router != nil {
		h.router.apply(h.router.Expire(h.now))
	}
	if answers := h.daemon.step(); answers != h.answers {
		h.answers = answers
		h.runHook()
	}
}

// newSimSite returns a site in which the preferred host has served for a minute. launch starts the node's daemon.
func newSimSite(of site, peerPreferred bool, launch func(*simHost) simDaemon) (*simSite, error) {
	s := &simSite{site: of, now: time.Second}
	s.node = &simHost{simSite: s, addr: netip.MustParseAddr("192.0.2.11"), launch: launch, startTakes: time.Second}
	s.peer = &simHost{simSite: s, addr: netip.MustParseAddr("192.0.2.12"), launch: startKeepalived, startTakes: time.Second, other: s.node}
	s.node.other = s.peer
	first, second := s.node, s.peer
	if peerPreferred {
		first, second = second, first
	}
	var err error
	if first.file, err = simFile(of, 150, of.preemption.line(true)); err != nil {
		return nil, err
	}
	if second.file, err = simFile(of, 100, of.preemption.line(false)); err != nil {
		return nil, err
	}
	first.primary = true
	first.setUnit(unitActive, true)
	second.setUnit(unitActive, true)
	if of.heard { // the second host serves for a while, and is then stopped until the first one has settled
		second.startDaemon()
		s.run(10 * time.Second)
		first.startDaemon()
		s.run(25 * time.Second)
		second.stopDaemon()
	} else {
		first.startDaemon()
	}
	s.run(30300 * time.Millisecond) // the timers of the two hosts must not coincide
	second.startDaemon()
	s.run(time.Minute)
	s.outage, s.moves = 0, 0
	return s, nil
}
