//go:build sim

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var settings = []string{"owner", "file:///register", "lan"}

// losses are the faults that take a node away without warning.
var losses = []string{"kill -9", "power loss", "power loss in a write", "stall", "partition", "mute", "deaf"}

// The limits of tiebreak lan in docs/safety.md under which two nodes may answer. internal/lab/README.md lists them.
const (
	splitLAN         = "split-lan"
	loneNodeCutOff   = "lone-node-cut-off"
	staleReport      = "stale-gateway-report"
	cutOffInTakeover = "cut-off-in-takeover"
)

// excuse forgets the overlaps so far. If there are any, it prints a line that the command counts.
func (w *world) excuse(name string) {
	var longest time.Duration
	for _, v := range w.Overlaps() {
		longest = max(longest, v.Duration())
	}
	if longest > 0 {
		fmt.Printf("needs %s: seed %d, fault %d, two owners for %v\n", name, *seed, w.step, longest.Round(time.Millisecond))
	}
	w.ForgetOverlaps()
}

var storeFaults = []fault{
	{"register slow", false, func(w *world, _ *node) func() {
		return w.Register.Break(daemontest.RegisterFault{Slow: 4 * time.Second >> w.r.IntN(7)})
	}},
	{"register creates late", false, func(w *world, _ *node) func() {
		return w.Register.Break(daemontest.RegisterFault{LateBy: 2 * time.Second >> w.r.IntN(7)})
	}},
	{"register absent", false, func(w *world, _ *node) func() { return w.Register.Break(daemontest.RegisterFault{Absent: true}) }},
	{"register not mounted", false, func(w *world, _ *node) func() { return w.Register.Break(daemontest.RegisterFault{Unmounted: true}) }},
}

// pairEvents may happen beside a fault of each node.
var pairEvents = []fault{
	{"port blocked", false, cutOneLink},
	{"late messages", false, lateMessages},
	{"transfer", false, func(w *world, n *node) func() {
		groups := n.Node().Groups()
		return attempt(n, api.PathTransfer, api.TransferRequest{Group: groups[w.r.IntN(len(groups))], Preemptible: true})
	}},
	{"tiebreak set", false, func(w *world, n *node) func() {
		return attempt(n, api.PathTiebreakSet, api.TiebreakRequest{Setting: settings[w.r.IntN(len(settings))]})
	}},
}

func lateMessages(w *world, n *node) func() {
	d := daemontest.Direction{From: n.IP, To: w.anyBut(n).IP}
	w.Net.Delay(d, w.upTo(2*heartbeat))
	return func() { w.Net.Delay(d, 0) }
}

// command sends an operator's request to the node's control socket.
func command[In any](ctx context.Context, n *node, path string, in In) error {
	if _, err := daemontest.CallContext[json.RawMessage](ctx, n.Machine, path, in); err != nil {
		return fmt.Errorf("%s %+v on %s: %w", path, in, n.Name, err)
	}
	return nil
}

// attempt starts a command that may fail.
func attempt[In any](n *node, path string, in In) (interrupt func()) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { n.w.Say("result of %s: %v", path, command(ctx, n, path, in)) }()
	return cancel
}

// insist repeats a command until it succeeds.
func insist[In any](n *node, path string, in In) {
	n.w.await(settledWithin, func() error { return command(context.Background(), n, path, in) })
}

func newPair(dir string) *world {
	w := newWorld(dir, 2, false)
	w.commits = commits{acknowledged: map[string]uint64{}, states: map[groupVersion]*state.State{}}
	w.LAN.Set(daemontest.LANFaults{NoForwarding: *seed%6 == 5})
	w.settle()
	if *seed%2 == 0 {
		changeOwnership(w, w.nodes[0])
	}
	w.setTiebreak()
	return w
}

func (w *world) setTiebreak() {
	setting := settings[*seed%3]
	if *asRouted {
		setting = string(state.TiebreakRouted)
	}
	insist(w.nodes[0], api.PathTiebreakSet, api.TiebreakRequest{Setting: setting})
}

func (w *world) mode() state.TiebreakMode { return w.nodes[0].Node().State().Tiebreak.Mode }

func (n *node) holdsVote() bool {
	return n.Daemon().Tiebreak().Keeper().Status().Own.Stance == pair.Holder
}

// voteIsHeld is the best that a pair under "tiebreak owner" can be.
func (w *world) voteIsHeld() error {
	if t := w.nodes[0].Daemon().Tiebreak().Status(); t == nil || t.Pending || !slices.ContainsFunc(w.nodes, (*node).holdsVote) {
		return fmt.Errorf("P7: no node of a healthy pair holds the third vote: %+v", t)
	}
	return nil
}

// begin injects one of the faults.
func (w *world) begin(n *node, choice []fault) (f fault, heal func()) {
	f = choice[w.r.IntN(len(choice))]
	w.step++
	w.Say("fault %d: %s, %s", w.step, f.name, n.Name)
	n.unfit = n.unfit || f.unfit
	undo := f.inject(w, n)
	return f, func() {
		if w.Say("healed: %s, %s", f.name, n.Name); undo != nil {
			undo()
		}
		n.unfit, n.penalty = false, 0
	}
}

// checkWaiters finds requests to the third voter that have outlived their term or their pair. Only
// each leader's append may wait.
func (w *world) checkWaiters() {
	stacks := make([]byte, 4<<20)
	waiting := bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("(*thirdVoter).await("))
	if groups := len(w.nodes[0].Node().Groups()); waiting > groups {
		w.fail("%d requests wait for the third voter in %d groups", waiting, groups)
	}
}

func (w *world) pairRound() {
	w.checkWaiters()
	n := w.nodes[w.r.IntN(2)]
	switch draw := w.r.IntN(22); {
	case draw >= 20:
		w.diskRound(diskRounds)
	case draw < 6:
		w.singleFault(n)
	case draw < 8:
		w.hiddenFault(n)
	case draw < 9:
		w.replace(n)
	case draw < 10:
		w.growAndShrink()
	case draw < 11:
		w.rollingRestart(n)
	case draw < 13 && w.mode() == state.TiebreakLAN:
		w.split(n)
	default:
		w.storm()
	}
}

// singleFault checks P2 and P3, and then P7 at the first moment at which status promises it again.
func (w *world) singleFault(n *node) {
	underOwner, held := w.mode() == state.TiebreakOwner, n.holdsVote()
	f, heal := w.begin(n, faults)
	if !underOwner || !held || !slices.Contains(losses, f.name) {
		w.await(deafWithin, w.fitNodesAnswer)
		w.await(settledWithin, w.bestNodesAnswer)
	}
	w.write()
	time.Sleep(silenceNoticed)
	if heal(); !underOwner {
		w.await(settledWithin, func() error { return errors.Join(w.committed(), w.statusIsGreen()) })
		w.loseAlso(fmt.Sprintf("just after %q under %s", f.name, w.mode()), w.nodes[w.r.IntN(2)], w.nodes[0], deafWithin)
	}
}

// hiddenFault checks that a fault leaves the addresses up, and P7 while it lasts.
func (w *world) hiddenFault(n *node) {
	_, heal := w.begin(n, slices.Concat(hiddenFaults, storeFaults))
	time.Sleep(n.noticedWithin())
	w.must(w.fitNodesAnswer())
	asked := w.nodes[w.r.IntN(2)]
	asked.Daemon().Tiebreak().Test(context.Background()) // instead of waiting for the next preflight
	time.Sleep(heartbeat)
	if survives, _ := asked.survives(); survives > 0 {
		w.loseAlso("during a hidden fault", w.anyBut(n), asked, deafWithin+6*n.disk.sync+8*w.Register.Fault().Slow)
	}
	heal()
}

// split is the fault in which the LAN tie-breaker gives two owners. When it heals, one must yield, and
// the other must not.
func (w *world) split(n *node) {
	w.step++
	w.Say("fault %d: split with a gateway on each side", w.step)
	began, join := boottime.Now(), w.LAN.Split()
	reconnect := cutOneLink(w, n)
	time.Sleep(4*heartbeat + w.upTo(2*time.Second))
	w.write()
	w.Say("healed: split")
	join()
	permitted := afterCut{from: began, repaired: boottime.Now()}
	time.AfterFunc(w.upTo(2*time.Second>>w.r.IntN(8)), reconnect) // TCP backs off
	for end, served := time.Now().Add(4*time.Second), time.Now(); time.Now().Before(end); time.Sleep(heartbeat / 30) {
		if err := w.fitNodesAnswer(); err == nil {
			served = time.Now()
		} else if time.Since(served) > heartbeat/2 {
			w.fail("after a split: %v", err)
		}
	}
	if len(permitted.unexplained(w.Overlaps())) == 0 {
		w.excuse(splitLAN)
	}
}

// loneNodes finds the two owners that tiebreak lan admits: a node whose peer is gone keeps serving
// when it is cut off, and the peer may come back meanwhile.
type loneNodes struct {
	// Each node counts as gone between these instants.
	from, until [2]time.Time
	// cutAt is when a lone node was first cut off, or 0.
	cutAt time.Duration
}

func (s *loneNodes) began(node int, f fault) {
	now, peer := time.Now(), 1-node
	if slices.Contains([]string{"stall", "partition", "mute", "deaf"}, f.name) && now.After(s.from[peer]) && now.Before(s.until[peer]) {
		s.cutAt = cmp.Or(s.cutAt, boottime.Now())
	}
	from := now
	if slices.Contains(losses, f.name) {
		from = now.Add(2 * time.Second)
	} else if f.name != "SIGTERM" {
		return
	}
	if now.After(s.until[node]) || from.Before(s.from[node]) {
		s.from[node] = from
	}
	s.until[node] = now.Add(time.Hour)
}

func (s *loneNodes) healed(slot int) {
	if back := time.Now().Add(heartbeat); slot < 2 && back.Before(s.until[slot]) {
		s.until[slot] = back
	}
}

// storm begins and heals faults in any order while the leaders write. It demands only safety.
func (w *world) storm() {
	ofNodes := slices.Concat(faults, hiddenFaults)
	// Each slot has one fault at a time. The first two belong to the two nodes.
	slots := [][]fault{ofNodes, ofNodes, pairEvents, pairEvents[:2]}
	if w.mode() == state.TiebreakRegister {
		slots = append(slots, storeFaults)
	}
	heals := make([]func(), len(slots))
	var alone loneNodes
	var stale staleReports
	var taking takeoverCuts
	onLAN := w.mode() == state.TiebreakLAN
	toggle := func(i int) {
		switch {
		case heals[i] != nil:
			heals[i]()
			heals[i] = nil
			alone.healed(i)
			if i < 2 {
				stale.healed(boottime.Now(), i)
				taking.healed(i)
			}
		case i < 2:
			var f fault
			f, heals[i] = w.begin(w.nodes[i], slots[i])
			alone.began(i, f)
			stale.began(boottime.Now(), i, f.name)
			taking.began(boottime.Now(), i, f.name)
		default:
			_, heals[i] = w.begin(w.nodes[w.r.IntN(2)], slots[i])
		}
		time.Sleep(w.upTo(8 * heartbeat >> w.r.IntN(7)))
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
	onLAN = onLAN || w.mode() == state.TiebreakLAN
	switch {
	case onLAN && alone.cutAt != 0:
		permitted := afterCut{from: alone.cutAt, repaired: boottime.Now()}
		time.Sleep(reunitesWithin)
		// An overlap before the cut needs one of the other excuses.
		if earlier := permitted.unexplained(w.Overlaps()); len(earlier) == 0 || stale.explain(earlier) || taking.explain(earlier) {
			w.excuse(loneNodeCutOff)
		}
	case onLAN && stale.end() != 0:
		time.Sleep(stale.end() - boottime.Now())
		if stale.explain(w.Overlaps()) {
			w.excuse(staleReport)
		}
	}
	if mayApply := onLAN && len(taking.at) > 0; mayApply && taking.explain(w.Overlaps()) {
		w.excuse(cutOffInTakeover)
	}
	if w.mode() == state.TiebreakRegister {
		w.settle()
		w.nodes[0].Daemon().Tiebreak().Test(context.Background()) // finds a late create of a process that has ended
	}
}

// rollingRestart stops each node soon after the other is back, while the vote may still be moving.
// A clean stop needs no register.
func (w *world) rollingRestart(n *node) {
	defer w.Register.Break(daemontest.RegisterFault{Absent: true})()
	for range 3 {
		w.step++
		w.Say("fault %d: rolling restart, %s", w.step, n.Name)
		n.Terminate()
		w.must(n.Wait())
		time.Sleep(2 * heartbeat)
		w.await(deafWithin, w.fitNodesAnswer)
		n.start()
		w.await(settledWithin, func() error { return errors.Join(w.nodesAgree(), w.inTouch()) })
		time.Sleep(w.upTo(4 * heartbeat))
		n = w.nodes[w.r.IntN(2)]
	}
}

func (w *world) inTouch() error {
	for _, n := range w.nodes {
		if !n.Daemon().Tiebreak().Keeper().Status().InTouch {
			return fmt.Errorf("%s is not in touch with its peer", n.Name)
		}
	}
	return nil
}

// replace installs a node again, after it has left or has died and was removed.
func (w *world) replace(n *node) {
	w.step++
	if n.holdsVote() || w.r.IntN(3) == 0 {
		w.Say("fault %d: leaves and is replaced, %s", w.step, n.Name)
		insist(n, api.PathLeave, api.LeaveRequest{})
	} else {
		w.Say("fault %d: dies and is replaced, %s", w.step, n.Name)
		n.Kill()
		time.Sleep(silenceNoticed)
		insist(w.anyBut(n), api.PathRemove, api.NodeRequest{Node: n.Name})
	}
	w.must(n.Wait())
	w.await(deafWithin, w.fitNodesAnswer)
	w.write()
	n.InstallPeer(n.witness)
	n.start()
}

// growAndShrink lets a third node join in a storm, and leave again.
func (w *world) growAndShrink() {
	w.Say("a third node joins")
	n := w.addNode(false)
	w.reconfigure()
	n.start()
	time.Sleep(w.upTo(4 * heartbeat >> w.r.IntN(5)))
	w.storm()
	w.settle()
	w.Say("the third node leaves")
	insist(n, api.PathLeave, api.LeaveRequest{})
	w.must(n.Wait())
	w.nodes, w.Machines, w.peers = w.nodes[:2], w.Machines[:2], slices.Clone(w.peers[:2])
	w.reconfigure()
	w.storm()
	w.settle()
	w.setTiebreak()
}
