package policy

import (
	"testing"
	"time"
)

func TestLastOwnerGoesFirstAfterARestart(t *testing.T) {
	for _, c := range []struct {
		name             string
		led              time.Duration
		change           func(*Node)
		handsOver, waits bool
	}{
		{"equal", 0, func(*Node) {}, true, true},
		{"equal, and keeps refusing", lastOwnerReports, func(*Node) {}, true, false},
		{"lower priority", 0, func(n *Node) { n.Priority-- }, false, false},
		{"fewer addresses", 0, func(n *Node) { n.Coverage.Missing++ }, false, false},
		{"drained", 0, func(n *Node) { n.Drained = true }, false, false},
		{"no reply yet", 0, func(n *Node) { n.Connected = false }, false, true},
		{"dead", lastOwnerReplies, func(n *Node) { n.Connected = false }, false, false},
		{"checks run", lastOwnerReplies, func(n *Node) { n.Ready = false }, false, true},
		{"checks hang", lastOwnerReports, func(n *Node) { n.Ready = false }, false, false},
	} {
		last := Node{ID: "a", Priority: 100, Voter: true, Connected: true, CaughtUp: true, Ready: true}
		c.change(&last)
		d := AfterRestart(Decision{}, c.led, Node{ID: "b", Priority: 100}, last)
		requireCause(t, d)
		if d.Transfer != c.handsOver || d.Release != c.waits {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
}

func TestFirstLeaderOutwaitsTheReportOfTheOwnersStop(t *testing.T) {
	last := Node{ID: "a", Priority: 150, Voter: true, Connected: true, Faults: []string{Stopping}}
	for led, waits := range map[time.Duration]bool{0: true, lastOwnerReports / 2: true, lastOwnerReports: false} {
		if d := AfterRestart(Decision{}, led, Node{ID: "b", Priority: 100}, last); d.Release != waits || d.Transfer {
			t.Errorf("after %v: %+v", led, d)
		}
	}
}

func TestRefusalOfTheLastOwnerPromotesNoOtherStandby(t *testing.T) {
	node := func(id string, priority int) Node {
		return Node{ID: id, Name: id, Self: id == "c", Priority: priority, Voter: true, Connected: true, CaughtUp: true, Ready: true}
	}
	last, self := node("a", 150), node("c", 100)
	nodes := []Node{last, node("b", 120), self}
	const elected = time.Minute
	for led, wantDue := range map[time.Duration]bool{0: false, firstPause: true} {
		var r Retries
		r.Fail(elected, elected, last.ID)
		s, d := Step(Elected(elected), elected+led, self.ID, false, nodes)
		d, due := r.Next(AfterRestart(d, led, last, last), s, elected+led, self.ID, false, false, nodes)
		if d.To != last.ID || !d.Release || due != wantDue {
			t.Errorf("after %v: due = %v, %+v", led, due, d)
		}
	}
}

// Step selects among the nodes that have reported since the election, and the last owner may report later.
func TestLastOwnerGoesBeforeAStandbyThatReportsSooner(t *testing.T) {
	for _, c := range []struct {
		name     string
		led      time.Duration
		priority int
		replies  bool
		to       string
	}{
		{"better", 0, 150, true, "a"},
		{"equal", 0, 120, true, "a"},
		{"worse", 0, 110, true, "b"},
		{"no reply yet", 0, 150, false, ""},
		{"dead", lastOwnerReplies, 150, false, "b"},
	} {
		last := Node{ID: "a", Priority: c.priority, Voter: true, Connected: c.replies, CaughtUp: true, Ready: true}
		if d := AfterRestart(Decision{Transfer: true, To: "b"}, c.led, Node{ID: "b", Priority: 120}, last); d.To != c.to || !d.Release {
			t.Errorf("%s: %+v", c.name, d)
		}
	}
}

func TestPeerThatHasStoodInGoesFirstAfterAReturn(t *testing.T) {
	const led = 20 * time.Millisecond
	for _, c := range []struct {
		name             string
		led              time.Duration
		change           func(*Node)
		handsOver, waits bool
	}{
		{"its lease has lapsed", led, func(*Node) {}, true, false},
		{"it has not reported the lapse yet", led, func(n *Node) { n.Lapsed, n.Owning = false, true }, true, false},
		{"it has not stood in", led, func(n *Node) { n.Lapsed = false }, false, false},
		{"it is in fault", led, func(n *Node) { n.Faults = []string{"script failed"} }, false, false},
		{"it lacks an address", led, func(n *Node) { n.Coverage.Missing++ }, false, false},
		{"its report is older than the election", led, func(n *Node) { n.ReportAge = time.Hour }, false, true},
		{"its report does not come", ReadyGrace, func(n *Node) { n.ReportAge = time.Hour }, false, false},
		{"it is dead", led, func(n *Node) { n.ReportAge, n.Connected = time.Hour, false }, false, false},
	} {
		self, peer := Node{ID: "a", Self: true, Priority: 150}, Node{ID: "b", Priority: 100, Voter: true, Connected: true, CaughtUp: true, Ready: true, Lapsed: true}
		c.change(&peer)
		d := AfterReturn(Decision{}, c.led, self, []Node{self, peer})
		requireCause(t, d)
		if d.Transfer != c.handsOver || d.Release != c.waits {
			t.Errorf("%s: AfterReturn = %+v, want a hand-over: %v, a wait: %v", c.name, d, c.handsOver, c.waits)
		}
	}
}
