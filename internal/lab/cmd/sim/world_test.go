//go:build sim

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var (
	seed      = flag.Uint64("seed", 1, "what everything is drawn by")
	howMany   = flag.Int("faults", 100, "how many faults")
	only      = flag.String("only", "", "part of the names of the faults to do")
	asPair    = flag.Bool("pair", false, "simulate a pair")
	asRouted  = flag.Bool("routed", false, "with -pair: use tiebreak routed")
	showTrace = flag.Bool("trace", false, "print the trace")
)

var vips = []netip.Addr{netip.MustParseAddr("192.0.2.101"), netip.MustParseAddr("192.0.2.102"), netip.MustParseAddr("192.0.2.103")}

const (
	heartbeat = daemontest.Heartbeat
	// failoverWithin bounds how long after a single fault a fit node answers (P2); settledWithin how
	// long it takes until that is the best one, also after many faults (P3).
	failoverWithin = 3 * heartbeat
	settledWithin  = 30 * time.Second
	// deafWithin is failoverWithin for a deaf owner. Without an idle connection it cannot free its
	// voters, and binds them until it resigns.
	deafWithin = 6 * heartbeat
	// roundWithin ends a run in which a node does not stop, or a command does not return.
	roundWithin = 5 * time.Minute
	// maxConnections bounds those that are made from one settled state to the next.
	maxConnections = 3000
)

// A world is the nodes of one seed, and the judge of what their kernels do.
type world struct {
	*daemontest.World
	r         *rand.Rand
	dir       string
	nodes     []*node
	peers     []string
	ownership string
	commits   commits
	// proposals are the commands that are not committed yet; refusal says why the first is not.
	proposals []state.Command
	refusal   error

	step int
	// losses counts the nodes that were killed to check P7.
	losses int
	// carried counts the restarts that were in place.
	carried int
	// witnessElected says whether the witness has become a leader since the last such loss.
	witnessElected bool
	// connections is how many had been made when the nodes last settled.
	connections int
	trace       hash.Hash64
}

// TestNodes is one seed; see the command, which builds and runs it.
func TestNodes(t *testing.T) {
	cryptotest.SetGlobalRandom(t, *seed)
	dir, err := os.MkdirTemp("", "raftvip-sim-")
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(*testing.T) {
		began := time.Now()
		var w *world
		if *asPair {
			w = newPair(dir)
		} else {
			w = newWorld(dir, 5-2*int(*seed%2), *seed%4 != 1)
		}
		hung := time.AfterFunc(roundWithin, func() { w.fail("a round has not ended after %v", roundWithin) })
		for w.settle(); w.step < *howMany; w.settle() {
			hung.Reset(roundWithin)
			switch plain, hidden, disks := selected(faults), selected(hiddenFaults, soleFaults), selected(diskRounds); {
			case *only == restartInPlace:
				w.restartRound()
			case *asRouted:
				w.routedRound()
			case *asPair:
				w.pairRound()
			case len(disks) > 0 && (len(plain)+len(hidden) == 0 || w.r.IntN(diskShare) == 0):
				w.diskRound(disks)
			case len(hidden) > 0 && (len(plain) == 0 || w.r.IntN(hiddenShare) == 0):
				w.hiddenRound(hidden)
			case len(plain) > 0:
				w.round(plain)
			default:
				w.fail("no fault has %q in its name", *only)
			}
		}
		for i := 0; *only == "" && i < *howMany/restartShare; i++ {
			hung.Reset(roundWithin)
			w.restartRound()
			w.settle()
		}
		if w.Net.Traffic().Datagrams == 0 {
			w.fail("the nodes have exchanged no datagram")
		}
		w.end(0, "%d nodes, %d faults, %d restarts in place, %d further losses, %d writes and %d takes in %v",
			len(w.nodes), w.step, w.carried, w.losses, w.commits.count, w.Takeovers(), time.Since(began).Round(time.Second))
	})
}

func newWorld(dir string, nodes int, witness bool) *world {
	w := &world{r: rand.New(rand.NewPCG(*seed, 1)), dir: dir, ownership: "separate", trace: fnv.New64a()}
	w.World = daemontest.NewWorld(w, dir, rand.New(rand.NewPCG(*seed, 2)), w)
	w.Net.SetUsualWeather(fairWeather)
	if *asRouted {
		w.Hosting = new(daemontest.Hosting)
	}
	hookDisks(w.useDisk)
	for i := 1; i <= nodes; i++ {
		w.addNode(witness && i == nodes)
	}
	w.reconfigure()
	for _, n := range w.nodes {
		n.start()
	}
	return w
}

// addNode installs a further machine, and does not start it.
func (w *world) addNode(witness bool) *node {
	n := &node{Machine: w.Add(""), w: w, witness: witness, priorities: make([]int, len(vips))}
	n.Log = n
	n.InstallPeer(witness)
	w.nodes, w.peers = append(w.nodes, n), append(w.peers, n.Address())
	return n
}

// Write takes a line of the trace, whose hash shows that two runs were the same.
func (w *world) Write(line []byte) (int, error) {
	stable := bytes.ReplaceAll(line, []byte(w.dir), nil)
	w.trace.Write(stable)
	if *showTrace {
		os.Stdout.Write(stable)
	}
	return len(line), nil
}

// end ends the process, from any goroutine: nodes that hang would not let a test return.
func (w *world) end(code int, format string, args ...any) {
	fmt.Printf("seed %d: %s; trace %016x\n", *seed, fmt.Sprintf(format, args...), w.trace.Sum64())
	os.RemoveAll(w.dir)
	syscall.Exit(code)
}

func (w *world) fail(format string, args ...any) {
	w.end(1, "FAILED at fault %d: %s", w.step, fmt.Sprintf(format, args...))
}

func (w *world) must(err error) {
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.r.Int64N(int64(d))) }

// Helper and Fatalf implement daemontest.Judge.
func (w *world) Helper()                           {}
func (w *world) Fatalf(format string, args ...any) { w.fail(format, args...) }

// owner returns the node that answers for an address, or nil.
func (w *world) owner(vip netip.Addr) *node {
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.Machine == w.Owner(vip) }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

// await is Await that also judges the number of connections.
func (w *world) await(within time.Duration, holds func() error) {
	w.Await(within, func() error {
		if w.Net.Traffic().Connections-w.connections > maxConnections {
			w.fail("the nodes connect to one another without end")
		}
		return holds()
	})
}

// round does one fault, which the cluster must get over while it lasts, or several that overlap.
func (w *world) round(choice []fault) {
	var heals []func()
	within := failoverWithin
	// Pauses of all scales: some faults fall into the hand-over that the last one has caused.
	pause := func() { time.Sleep(w.upTo(4 * heartbeat >> w.r.IntN(9))) }
	victims := w.r.Perm(len(w.nodes))[:1+w.r.IntN(3)]
	if *only != "" {
		victims = victims[:1]
	}
	if len(victims) > 1 {
		choice = slices.Concat(choice, hiddenFaults)
	}
	for _, i := range victims {
		n, f := w.nodes[i], choice[w.r.IntN(len(choice))]
		w.step++
		w.Say("fault %d: %s, %s", w.step, f.name, n.Name)
		n.unfit = f.unfit
		if f.name == "deaf" {
			within = deafWithin
		}
		if heal := f.inject(w, n); heal != nil {
			heals = append(heals, func() { w.Say("healed: %s, %s", f.name, n.Name); heal(); n.unfit, n.penalty = false, 0 })
		} else {
			heals = append(heals, func() {})
		}
		if len(victims) > 1 {
			pause()
		}
	}
	if len(victims) == 1 {
		w.await(within, w.fitNodesAnswer)
		w.await(settledWithin, w.bestNodesAnswer)
		w.checkSurvival(w.nodes[victims[0]], silenceNoticed)
	}
	for _, i := range w.r.Perm(len(heals)) {
		pause()
		heals[i]()
	}
}

// settle waits until all promises hold, and still do after leases of before have run out.
func (w *world) settle() {
	for _, pause := range []time.Duration{0, 2*time.Second + w.upTo(time.Second)} {
		time.Sleep(pause)
		w.await(settledWithin, func() error { return errors.Join(w.bestNodesAnswer(), w.nodesAgree()) })
	}
	w.await(settledWithin, w.statusIsGreen)
	w.connections = w.Net.Traffic().Connections
	synctest.Wait()
	runtime.GC()
}

func (w *world) fitNodesAnswer() error {
	for _, vip := range vips {
		if n := w.owner(vip); n == nil || n.unfit {
			return fmt.Errorf("P2: no fit node answers for %v", vip)
		}
	}
	return nil
}

func (w *world) bestNodesAnswer() error {
	if err := w.fitNodesAnswer(); err != nil {
		return err
	}
	for i, vip := range vips {
		holder := w.owner(vip)
		for _, n := range w.nodes {
			if !n.witness && !n.unfit && n.priorities[i]-n.penalty > holder.priorities[i]-holder.penalty {
				return fmt.Errorf("P3: %s answers for %v, and %s is better", holder.Name, vip, n.Name)
			}
		}
	}
	return nil
}

func (w *world) committed() error {
	if len(w.proposals) > 0 {
		return fmt.Errorf("a change is not committed: %w", w.refusal)
	}
	return nil
}

// nodesAgree: all vote in all groups, have the same state of each, and know why each owner is one.
func (w *world) nodesAgree() error {
	if err := w.committed(); err != nil {
		return err
	}
	for _, n := range w.nodes {
		if n.loaded != n.file() {
			return fmt.Errorf("%s has not accepted its file", n.Name)
		}
		for _, id := range n.Node().Groups() {
			g := n.Node().Group(id)
			if g == nil || len(g.Voters()) != max(len(w.nodes), 3) { // a pair has its third voter
				return fmt.Errorf("%s: not all vote in %s", n.Name, id)
			}
			if first := w.nodes[0].Node().Group(id); first == nil || !sameBytes(g.State(), first.State()) {
				return fmt.Errorf("P4: %s has another state of %s than n1; %s", n.Name, id, w.progress(id))
			}
			s := *g.State()
			if id == state.DefaultGroup {
				s.Instances = s.ListOf(id)
			}
			s.Moves = slices.DeleteFunc(slices.Clone(s.Moves), func(m state.Move) bool { return m.Loss })
			for _, vip := range s.VirtualAddresses() {
				if owner, last := w.owner(vip), len(s.Moves)-1; owner != nil && (last < 0 || s.Moves[last].To != owner.Name || s.Moves[last].Reason == "") {
					return fmt.Errorf("P5: %s does not know why %s has %v", n.Name, owner.Name, vip)
				}
			}
		}
	}
	return nil
}

func sameBytes(a, b any) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// progress says how far each node is in a group.
func (w *world) progress(id string) (out []string) {
	for _, n := range w.nodes {
		if g := n.Node().Group(id); g != nil {
			out = append(out, fmt.Sprintf("%s: version %d, log %v", n.Name, g.State().Version, g.Position()))
		}
	}
	return out
}
