package schedule

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
)

// A node steps a State beside a provider that answers at once.
type node struct {
	State
	t      *testing.T
	now    time.Duration
	config Settings
	lease  Lease
	facts  Tick
	// assignedTo is the provider's holder. The errors, if not nil, are its answers.
	assignedTo           string
	readError, moveError *message.Error
	// trace has what the node has done since began.
	trace, lastEvent string
	began            time.Duration
}

// newStandby returns lb1, whose peer has the address.
func newStandby(t *testing.T) *node {
	timing := Timing{Timeout: 15 * time.Second, Verify: 10 * time.Second, Preflight: 5 * time.Minute, Retry: 20 * time.Second}
	n := &node{t: t, config: Settings{Node: "lb1", Timing: timing, ByAPI: true, ByProvider: true}, assignedTo: "lb2"}
	n.facts.Peers = map[string][]api.Announcer{"lb2": {{Names: []string{"lb2"}}}}
	n.run(0)
	return n
}

func (n *node) step(in Input) (out Output) {
	before := n.State
	n.State, out = n.Step(n.now, in)
	checkInvariants(n.t, before, in, n.State, out)
	return out
}

func (n *node) own() { n.lease.Epoch, n.lease.Until = 1, time.Hour }

// settle makes the node an owner of a minute, and begins a new trace.
func (n *node) settle() {
	n.own()
	n.run(time.Minute)
	n.trace, n.lastEvent, n.began = "", "", n.now
}

func (n *node) losePeer() { n.settle(); n.lease.Apart = true }

func (n *node) run(period time.Duration) {
	n.step(Configure{Settings: n.config})
	for end := n.now + period; ; {
		n.step(n.lease)
		switch out := n.step(n.facts); {
		case len(out.Send) > 0:
			n.serve(out.Send)
		case out.Wait > end-n.now:
			n.now = end
			return
		default:
			n.now += out.Wait
		}
	}
}

func (n *node) serve(requests []Request) {
	for _, r := range requests {
		before, a := n.State, message.Answer{Self: []string{"lb1"}}
		switch {
		case !r.InRound():
		case r.Verb == message.Release:
			n.record("release")
		case r.Verb == message.Observe:
			n.record("read")
			if a.Error, a.Here = n.readError, n.readError == nil && n.assignedTo == "lb1"; !a.Here {
				a.Holder = n.assignedTo
			}
		default:
			n.record("ask")
			if a.Error = n.moveError; a.Error == nil {
				a.Changed, n.assignedTo = n.assignedTo != "lb1", "lb1"
			}
		}
		a.OK = a.Error == nil
		n.serve(n.step(Reply{To: r, Answer: a}).Send)
		if n.Observation().Lost && !before.Observation().Lost {
			n.record("yield")
		}
		if n.Obstacle(false) != "" && before.Obstacle(false) == "" {
			n.record("obstacle")
		}
	}
}

func (n *node) record(event string) {
	if event != n.lastEvent {
		n.trace, n.lastEvent = strings.TrimPrefix(n.trace+"; "+event, "; "), event
	}
	n.trace += fmt.Sprint(" ", (n.now - n.began).Seconds())
}

// The expected results are the last column of the table in DESIGN.md.
func TestWhenANodeAsksWaitsAndYields(t *testing.T) {
	broken := &message.Error{Class: message.Retryable}
	refused := func(e message.Error) func(*node) { return func(n *node) { n.own(); n.moveError = &e } }
	useless := func(n *node) { n.own(); n.facts.Useless = true }
	situations := map[string]func(*node){
		"It is a standby":                func(*node) {},
		"It becomes the owner":           (*node).own,
		"Someone moves the address away": func(n *node) { n.settle(); n.assignedTo = "other" },
		"Reads fail":                     func(n *node) { n.settle(); n.readError = broken },
		"The driver exits":               func(n *node) { n.settle(); n.step(DriverExit{}) },
		"It hands the group over":        func(n *node) { n.settle(); n.lease = Lease{} },
		"Its lease lapses":               func(n *node) { n.settle(); n.step(Lease{Epoch: 1, Until: n.now}); n.lease = Lease{} },

		"Moves fail":                           refused(*broken),
		"Moves are denied":                     refused(message.Error{Class: message.Auth}),
		"Moves are throttled":                  refused(message.Error{Class: message.Throttled}),
		"The provider demands a pause of 35 s": refused(message.Error{Class: message.Throttled, RetryAfterMS: 35_000}),
		"A move meets a lock":                  func(n *node) { refused(message.Error{Class: message.Conflict})(n); n.run(0); n.moveError = nil },

		"Its services are down, and a peer is the confirmed holder": func(n *node) {
			n.facts.Peers["lb2"][0].Confirmed = api.Confirmed{Node: "lb2", Seq: 1}
			n.run(0)
			useless(n)
		},
		"Its services are down, and a stranger has the address":     func(n *node) { useless(n); n.assignedTo = "other" },
		"Its services are down, and the address was never assigned": func(n *node) { useless(n); n.assignedTo = "" },

		"Apart: it is a standby without the API": func(n *node) { n.lease.Apart, n.readError = true, broken },
		"Apart: it stands in":                    func(n *node) { n.own(); n.lease.Apart = true },
		"Apart: it keeps the address":            (*node).losePeer,
		"Apart: the peer takes the address":      func(n *node) { n.losePeer(); n.assignedTo = "lb2" },
		"Apart: a stranger takes the address":    func(n *node) { n.losePeer(); n.assignedTo = "other" },
		"Apart: the address seems unassigned":    func(n *node) { n.losePeer(); n.assignedTo = "" },
		"Apart: the same, where moves unassign first and may take 30 s": func(n *node) {
			n.losePeer()
			n.assignedTo, n.config.RemovesFirst, n.config.Timeout = "", true, 30*time.Second
		},
		"The peer is back": func(n *node) { n.losePeer(); n.step(n.lease); n.lease.Apart = false },
	}
	design, err := os.ReadFile("../DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(design), "| Situation |")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := strings.Split(table, "\n")[2:]
	if len(rows) != len(situations) {
		t.Errorf("the design has %d rows, and the test %d", len(rows), len(situations))
	}
	for _, row := range rows {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		name, want, n := cells[0], cells[2], newStandby(t)
		if situations[name] == nil {
			t.Fatalf("%q has no test", name)
		}
		situations[name](n)
		if n.run(40 * time.Second); cmp.Or(n.trace, "nothing") != want {
			t.Errorf("%s: %s, want %s", name, n.trace, want)
		}
	}
}

func TestWhenAStandInBelievesTheReadsAfterItsMove(t *testing.T) {
	for name, tt := range map[string]struct {
		first, later string
		removesFirst bool
		want         string
	}{
		"the peer takes them":         {"lb1", "lb2", false, "yield 16;"},
		"no read shows the move":      {"lb2", "lb2", false, "yield 61;"},
		"a stranger takes them":       {"lb2", "other", true, "ask 16;"},
		"they are unassigned":         {"lb1", "", false, "ask 16;"},
		"the peer may be moving them": {"lb1", "", true, "ask 62;"},
	} {
		n := newStandby(t)
		n.own()
		n.lease.Apart, n.config.RemovesFirst, n.config.Timeout = true, tt.removesFirst, time.Minute
		n.run(0)
		n.assignedTo = tt.first
		n.run(time.Second)
		n.assignedTo = tt.later
		if n.run(2 * time.Minute); !strings.Contains(n.trace, tt.want) {
			t.Errorf("%s: %s, want %s", name, n.trace, tt.want)
		}
	}
}
