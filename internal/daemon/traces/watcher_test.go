package traces

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const (
	// tick is the time between two looks at the nodes. No message is faster, so a cause never appears after its effect.
	tick = latency / 2
	// skew keeps the looks off the instants at which the daemons work. Virtual time passes only while all of them wait.
	skew = tick/4 + 7
)

// facts are what a trace shows of one node at one instant. The zero value is a node without a process.
type facts struct {
	running bool
	timeout time.Duration
	term    uint64
	leads   bool
	// lease is set while the node's lease runs.
	lease bool
	// promised is set while the node's promise runs. promisedTo is a node's name, or "" after a start.
	promised   bool
	promisedTo string
	// releasedIn is the term of the last release that the node has received.
	releasedIn uint64
	// stance says who has the third vote of a pair in round.
	stance string
	round  uint64
}

func factsOf(m *dt.Machine) facts {
	if !m.Running() || m.Daemon() == nil {
		return facts{}
	}
	node, g := m.Node(), m.Node().Group(state.DefaultGroup)
	status := g.Status()
	release, _ := g.LastRelease()
	pair := m.Daemon().Tiebreak().Keeper().Status().Own
	f := facts{
		running: true, timeout: node.LastKnownState().Heartbeat.Promise(), term: status.Term, leads: status.Leading,
		lease: status.LeaseUntil > boottime.Now(), promised: g.PromiseRemaining("") > 0, releasedIn: release.Term,
		stance: string(pair.Stance), round: pair.Round,
	}
	if f.promised {
		leader, _, _ := g.LastLeader()
		f.promisedTo = nameOf(leader)
	}
	return f
}

// nameOf returns the name within a node ID.
func nameOf(id string) string {
	name, _, _ := strings.Cut(id, "-")
	return name
}

// changes describes how a node has changed. vote is whom it has voted for in its present term, or "". Within one
// instant, what a node gives up comes before what that allows.
func changes(was, is facts, name, vote string, kernel []string) (events []string) {
	add := func(happened bool, format string, args ...any) {
		if happened {
			events = append(events, fmt.Sprintf(format, args...))
		}
	}
	add(was.running && !is.running, "process ends")
	add(!was.running && is.running, "process runs")
	add(is.running && was.lease && !is.lease, "lease ends")
	add(slices.Contains(kernel, "silent "+dt.VIP.String()), "address is silent")
	if !is.running {
		return events
	}
	add(was.leads && (!is.leads || is.term != was.term), "steps down")
	add(is.releasedIn != was.releasedIn, "is released from term %d", is.releasedIn)
	add(was.promised && !is.promised, "promise ends")
	if is.stance != was.stance || is.round != was.round {
		verb := map[string]string{"shared": "shares", "holder": "holds", "out": "has lost"}[is.stance]
		add(verb != "", "%s the third vote in round %d", verb, is.round)
	}
	if is.term != was.term {
		add(vote == "", "is in term %d", is.term)
		add(vote == name, "campaigns in term %d", is.term)
		add(vote != "" && vote != name, "votes for %s in term %d", vote, is.term)
	}
	if is.promised && (!was.promised || is.promisedTo != was.promisedTo) {
		add(is.promisedTo != "", "gives its promise to %s", is.promisedTo)
		add(is.promisedTo == "", "promises to help no candidate")
	}
	add(is.leads && (!was.leads || is.term != was.term), "leads")
	add(is.lease && (!was.lease || is.term != was.term), "has a lease")
	add(slices.Contains(kernel, "answers "+dt.VIP.String()), "address answers")
	add(was.timeout != 0 && is.timeout != 0 && is.timeout != was.timeout, "heartbeat timeout is %v", is.timeout)
	return events
}

// voteOnDisk returns the node for which a machine has voted in a term, or "". It opens a copy of the data directory.
func voteOnDisk(m *dt.Machine, term uint64) (name string, err error) {
	copied := m.Dir + ".vote"
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	if err := m.CopyDir(copied); err != nil {
		return "", err
	}
	data, err := store.OpenDataDir(copied)
	if err != nil {
		return "", err
	}
	defer data.Close()
	disk, err := store.Open(data.GroupDir(state.DefaultGroup), true, 0, slog.New(slog.DiscardHandler))
	if err != nil {
		return "", err
	}
	defer disk.Close()
	if voted, err := disk.Votes.GetUint64([]byte("LastVoteTerm")); err != nil || voted != term {
		return "", err
	}
	candidate, err := disk.Votes.Get([]byte("LastVoteCand"))
	if string(candidate) == m.Address() { // Raft records its own vote by address
		return m.Name, err
	}
	return nameOf(strings.TrimPrefix(string(candidate), "node ")), err
}

// A watcher looks at all nodes at every tick, and records their changes as events.
type watcher struct {
	t       *testing.T
	w       *dt.World
	last    map[*dt.Machine]facts
	done    chan struct{}
	looking sync.WaitGroup

	mu     sync.Mutex
	events []string
}

func newWatcher(t *testing.T, w *dt.World) *watcher {
	return &watcher{t: t, w: w, last: map[*dt.Machine]facts{}, done: make(chan struct{})}
}

// start records the present state as the first events, and then watches until stop.
func (w *watcher) start() {
	for _, m := range w.w.Machines {
		m.Events() // of the cluster's start
		var kernel []string
		if w.w.Owner(dt.VIP) == m {
			kernel = []string{"answers " + dt.VIP.String()}
		}
		w.last[m] = factsOf(m)
		w.record(m, changes(facts{running: true}, w.last[m], m.Name, "", kernel))
	}
	w.looking.Go(func() {
		for pause := skew; ; pause = tick {
			select {
			case <-time.After(pause):
				w.look()
			case <-w.done:
				return
			}
		}
	})
}

func (w *watcher) stop() {
	close(w.done)
	w.looking.Wait()
}

func (w *watcher) look() {
	for _, m := range w.w.Machines {
		was, is, kernel := w.last[m], factsOf(m), m.Events()
		if is == was && len(kernel) == 0 {
			continue
		}
		vote := ""
		if was.running && is.running && is.term != was.term {
			var err error
			if vote, err = voteOnDisk(m, is.term); err != nil {
				w.t.Errorf("read the vote of %s: %v", m, err)
			}
		}
		w.last[m] = is
		w.record(m, changes(was, is, m.Name, vote, kernel))
	}
}

func (w *watcher) record(m *dt.Machine, events []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, event := range events {
		w.events = append(w.events, m.Name+": "+event)
	}
}

// take returns the events since the last call.
func (w *watcher) take() (events []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	events, w.events = w.events, nil
	return events
}

// await lets time pass until an event is among those that take would return.
func (w *watcher) await(event string) error {
	for end := time.Now().Add(dt.Patience); time.Now().Before(end); time.Sleep(tick) {
		w.mu.Lock()
		happened := slices.Contains(w.events, event)
		w.mu.Unlock()
		if happened {
			return nil
		}
	}
	return fmt.Errorf("no %q within %v", event, dt.Patience)
}
