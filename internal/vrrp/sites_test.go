package vrrp

import (
	"fmt"
	"time"
)

// This file lists the rows and columns of the table of hybrid sites.

// A site is how an operator has set up a node and its keepalived peer. Both have the same script and hook.
type site struct {
	// onlyCheck means that the node has --check in place of --service.
	onlyCheck bool
	script    weightedScript
	hook      hookKind
	// heard means that the host with the lower priority has been master since the other one started.
	heard      bool
	preemption preemption
}

type scriptSubject string

const (
	noScript     scriptSubject = "-"
	testsService scriptSubject = "service"
	testsRole    scriptSubject = "role"
	testsOther   scriptSubject = "other"
	alwaysFails  scriptSubject = "failing"
)

type weightedScript struct {
	tests        scriptSubject
	interval     time.Duration
	fall, weight int
}

func (w weightedScript) notice() time.Duration { return w.interval * time.Duration(w.fall+1) }

// The priorities are 150 and 100.
const smallWeight, mediumWeight, largeWeight = -20, -30, -60

type hookKind string

const (
	noHook    hookKind = "-"
	hookMails hookKind = "mails"
	// hookStarts starts the application on a master, and stops it on a backup.
	hookStarts hookKind = "starts"
	// hookPromotes makes a running application the primary on a master, and a replica on a backup.
	hookPromotes hookKind = "promotes"
)

// A preemption says which hosts have nopreempt, or that both have preempt_delay.
type preemption string

const (
	preempts          preemption = "-"
	preferredRefrains preemption = "preferred"
	neitherPreempts   preemption = "both"
	bothDelay         preemption = "delay"
)

const preemptDelay = 20 * time.Second

// line returns what the instance of a host says about preemption.
func (p preemption) line(preferred bool) string {
	switch {
	case p == bothDelay:
		return fmt.Sprintln("preempt_delay", preemptDelay.Seconds())
	case p == neitherPreempts, p == preferredRefrains && preferred:
		return "nopreempt\n"
	}
	return ""
}

// hasRoles reports whether only a primary serves the client. Without hookPromotes, the preferred host is always the primary.
func (s site) hasRoles() bool { return s.script.tests == testsRole || s.hook == hookPromotes }

const siteColumns = "%-6s %-15s %-9s %-6s %-10s"

func (s site) String() string {
	tracks, script, heard := "unit", string(s.script.tests), "-"
	if s.onlyCheck {
		tracks = "check"
	}
	if s.script.tests != noScript {
		script += fmt.Sprintf(",%v,%d", s.script.notice().Seconds(), s.script.weight)
	}
	if s.heard {
		heard = "heard"
	}
	return fmt.Sprintf(siteColumns, tracks, script, s.hook, heard, s.preemption)
}

func allScripts() []weightedScript {
	fast := func(tests scriptSubject, weight int) weightedScript {
		return weightedScript{tests, 2 * time.Second, 2, weight}
	}
	all := []weightedScript{{tests: noScript}, fast(alwaysFails, smallWeight), fast(alwaysFails, largeWeight), fast(testsService, mediumWeight)}
	for _, tests := range []scriptSubject{testsService, testsRole, testsOther} {
		for _, weight := range []int{smallWeight, largeWeight} {
			all = append(all, fast(tests, weight), weightedScript{tests, 5 * time.Second, 3, weight}, weightedScript{tests, 20 * time.Second, 2, weight})
		}
	}
	return all
}

func allSites() (all []site) {
	for _, onlyCheck := range []bool{false, true} {
		for _, script := range allScripts() {
			for _, hook := range []hookKind{noHook, hookMails, hookStarts, hookPromotes} {
				for _, heard := range []bool{false, true} {
					for _, p := range []preemption{preempts, preferredRefrains, bothDelay} {
						all = append(all, site{onlyCheck, script, hook, heard, p})
					}
					if script.tests == noScript { // beside a peer with nopreempt, no priority matters
						all = append(all, site{onlyCheck, script, hook, heard, neitherPreempts})
					}
				}
			}
		}
	}
	return all
}

// An event happens to the master.
type event struct {
	name, meaning string
	// onPeer makes the peer the preferred host, and so the master.
	onPeer bool
	happen func(master *simHost)
}

// eventLasts is the time over which a cell adds up the outage.
const eventLasts = 2 * time.Minute

var allEvents = []event{
	{"crash", "the application dies, and stays dead until a hook starts it", false, (*simHost).stopUnit},
	{"loop", "it dies 0.2 s after each start, and systemd retries after 5 s", false, crashLoop(200*time.Millisecond, 5*time.Second)},
	{"tight", "it dies 3 s after each start without having listened, and systemd retries at once", false, crashLoop(3*time.Second, simTick)},
	{"short", "one restart of 1.5 s", false, restarts(1, 1500*time.Millisecond, 0)},
	{"several", "five restarts of 1.5 s, one every 6 s", false, restarts(5, 1500*time.Millisecond, 6*time.Second)},
	{"series", "eight restarts of 4 s, one every 9 s", false, restarts(8, 4*time.Second, 9*time.Second)},
	{"long", "one restart of 15 s", false, restarts(1, 15*time.Second, 0)},
	{"long+off", "the same, and the peer loses power after a minute", false, func(h *simHost) {
		restarts(1, 15*time.Second, 0)(h)
		h.after(time.Minute, h.other.losePower)
	}},
	{"boot", "a reboot of 20 s; the application starts in 1 s", false, reboot(time.Second, false)},
	{"slowboot", "the same, in 30 s", false, reboot(30*time.Second, false)},
	{"badboot", "the same, and each start fails after 2 s", false, reboot(2*time.Second, true)},
	{"binds", "the same, and only a start with the address works; systemd retries each second; the peer's application dies after a minute", false, func(h *simHost) {
		reboot(time.Second, false)(h)
		h.bindsAddress = true
		h.after(time.Minute, h.other.stopUnit)
	}},
	{"peeroff", "the peer is the preferred master, and loses power", true, (*simHost).losePower},
	{"peercrash", "the peer is the preferred master, and its application dies", true, (*simHost).stopUnit},
}

// crashLoop lets a unit of Type=simple count as active for a moment after each start. A hook's stop ends the loop.
func crashLoop(lives, pause time.Duration) func(*simHost) {
	return func(h *simHost) {
		h.startFails, h.crashes = true, true
		var die func()
		step := func(to unitState, lasts time.Duration, next func()) {
			h.setUnit(to, false)
			start := h.starts
			h.after(lasts, func() {
				if start == h.starts {
					next()
				}
			})
		}
		die = func() { step(unitRetrying, pause, func() { step(unitActive, lives, die) }) }
		die()
	}
}

// restarts leaves alone an application that a hook has stopped meanwhile.
func restarts(count int, takes, every time.Duration) func(*simHost) {
	return func(h *simHost) {
		for i := range count {
			h.after(time.Duration(i)*every, func() {
				if h.unit == unitActive {
					usual := h.startTakes
					h.stopUnit()
					h.startTakes = takes
					h.startUnit()
					h.startTakes = usual
				}
			})
		}
	}
}

func reboot(startTakes time.Duration, startFails bool) func(*simHost) {
	return func(h *simHost) {
		h.stopDaemon()
		h.stopUnit()
		h.startTakes, h.startFails = startTakes, startFails
		h.after(20*time.Second, h.boot)
	}
}
