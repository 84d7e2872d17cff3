//go:build sim

package main

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The limits of tiebreak routed. internal/lab/README.md lists them.
const (
	routedApart         = "routed-apart"
	routedStuckElection = "routed-stuck-election"
	routedUnrecorded    = "routed-unrecorded"
)

// rivalsWithin is how long two owners may outlast the repair of the network. The leader needs TCP to end its peer's lease.
const rivalsWithin = reunitesWithin + time.Second

// separating are the faults that can keep two running nodes from hearing each other. A simulated stall lets timers run.
var separating = []string{"stall", "partition", "mute", "deaf", "one link cut", "port blocked", "late messages", "cut off from the provider"}

// routedFaults may last beside each other.
var routedFaults = []fault{
	{"cut off from the provider", true, func(w *world, n *node) func() {
		heal, reconnect := n.Isolate(), w.Hosting.Disconnect(n.Machine)
		return func() { reconnect(); heal() }
	}},
	{"one link cut", false, cutOneLink},
}

// A separation is the time in which a round may have two owners.
type separation struct {
	from, repaired time.Duration
	// badDisk means that an election may have stuck, so that both nodes have stood in before either's claim arrived.
	badDisk bool
	// forgot means that a daemon has ended since then, and may not have recorded its doubt.
	forgot bool
}

// beginRouted is begin, and records the separation. Each fault meets another speed of the provider.
func (w *world) beginRouted(n *node, choice []fault, s *separation) (heal func()) {
	w.Hosting.SetHabit(daemontest.HookHabit{Takes: w.upTo(8 * time.Second >> w.r.IntN(8)), Retries: 100})
	f, undo := w.begin(n, choice)
	s.badDisk = s.badDisk || strings.HasSuffix(f.name, " disk")
	s.forgot = s.forgot || s.badDisk && slices.Contains([]string{"kill -9", "SIGTERM", "power loss", "power loss in a write"}, f.name)
	if !slices.Contains(separating, f.name) {
		return undo
	}
	s.from = cmp.Or(s.from, boottime.Now())
	return func() {
		undo()
		s.repaired = boottime.Now()
	}
}

// judgeRivals demands one owner whenever the nodes hear each other.
func (w *world) judgeRivals(s separation) {
	time.Sleep(2 * rivalsWithin)
	others := w.Overlaps()
	if s.from != 0 {
		others = afterCut{from: s.from, repaired: s.repaired + rivalsWithin - reunitesWithin}.unexplained(others)
	}
	switch lasts := func(v netlab.Violation) bool { return v.Duration() > rivalsWithin }; {
	case len(others) == 0:
		w.excuse(routedApart)
	case s.badDisk && !slices.ContainsFunc(others, lasts):
		w.excuse(routedStuckElection)
	}
	w.CheckOneOwner()
}

// routedRound ends with the provider at the owners.
func (w *world) routedRound() {
	w.checkWaiters()
	for i, vip := range vips {
		w.Hosting.AddClients(fmt.Sprint("V", i+1), vip)
	}
	var s separation
	switch draw, n := w.r.IntN(12), w.nodes[w.r.IntN(2)]; {
	case draw >= 10:
		s = w.routedHeal(n)
	case draw < 4:
		s = w.routedFault(n)
	case draw < 5:
		w.rollingRestart(n)
	default:
		s = w.routedStorm()
	}
	w.judgeRivals(s)
	w.settle()
	time.Sleep(20 * time.Second) // the slowest request arrives, and the owner's repetition after it
	w.judgeProvider(s)
}

// routedFault checks that the addresses have an owner during a single fault.
func (w *world) routedFault(n *node) (s separation) {
	heal := w.beginRouted(n, slices.Concat(faults, routedFaults), &s)
	if s.from == 0 {
		w.await(deafWithin, w.fitNodesAnswer)
	} else if time.Sleep(deafWithin); slices.ContainsFunc(vips, func(vip netip.Addr) bool { return w.owner(vip) == nil }) {
		w.fail("P2: an address has no owner while the nodes are apart")
	}
	w.write()
	time.Sleep(w.upTo(10 * time.Second))
	heal()
	return s
}

// routedHeal checks that the node that has served the clients for longer stays after a split.
func (w *world) routedHeal(n *node) (s separation) {
	const tick, uncertain = 100 * time.Millisecond, 2500 * time.Millisecond // each node counts whole seconds
	splits := slices.DeleteFunc(slices.Concat(faults, routedFaults), func(f fault) bool {
		return f.name != "partition" && f.name != "cut off from the provider"
	})
	heal, vip := w.beginRouted(n, splits, &s), vips[w.r.IntN(len(vips))]
	served := make(map[*daemontest.Machine]time.Duration)
	pass := func(d time.Duration) {
		time.Sleep(d)
		for _, n := range w.nodes {
			if w.Serves(n.Machine, vip) {
				served[n.Machine] += d
			}
		}
	}
	for range (deafWithin + w.upTo(20*time.Second)) / tick {
		pass(tick)
	}
	heal()
	for end := s.repaired + rivalsWithin; len(w.Answering(vip)) > 1 && boottime.Now() < end; {
		pass(time.Millisecond)
	}
	stays := w.Owner(vip)
	for m, lasted := range served {
		if lasted > served[stays]+uncertain {
			w.fail("after the split, %v stays for %v; it has served for %v, and %v for %v", stays, vip, served[stays], m, lasted)
		}
	}
	return s
}

// routedStorm begins and heals faults in any order while the leaders write.
func (w *world) routedStorm() (s separation) {
	ofNodes := slices.Concat(faults, hiddenFaults, routedFaults, routedFaults)
	slots := [][]fault{ofNodes, ofNodes, pairEvents[:3]}
	heals := make([]func(), len(slots))
	toggle := func(i int) {
		if heal := heals[i]; heal != nil {
			heal()
			heals[i] = nil
		} else {
			heals[i] = w.beginRouted(w.nodes[i%2], slots[i], &s)
		}
		time.Sleep(w.upTo(16 * heartbeat >> w.r.IntN(7)))
		if w.r.IntN(2) == 0 {
			w.write()
		}
	}
	for range 2 + w.r.IntN(10) {
		toggle(w.r.IntN(len(slots)))
	}
	for _, i := range w.r.Perm(len(slots)) {
		if heals[i] != nil {
			toggle(i)
		}
	}
	return s
}

// judgeProvider demands that the last master hook has run on the owner.
func (w *world) judgeProvider(s separation) {
	for i, vip := range vips {
		instance := fmt.Sprint("V", i+1)
		switch holder, owner := w.Hosting.Holder(instance), w.Owner(vip); {
		case holder == owner:
		case s.forgot:
			fmt.Printf("needs %s: seed %d, fault %d\n", routedUnrecorded, *seed, w.step)
			w.Hosting.Assign(instance, owner)
		default:
			w.fail("the last master hook for %v has run on %v, and %v owns", vip, holder, owner)
		}
	}
}
