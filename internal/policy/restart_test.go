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
		if d := AfterRestart(Decision{}, c.led, Node{ID: "b", Priority: 100}, last); d.Transfer != c.handsOver || d.Release != c.waits {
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
