package owner

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
)

func TestStandbyWhoseLinkHasReturnedLetsThePreviousOwnerGoFirst(t *testing.T) {
	const ms = time.Millisecond
	down, up := linksDown{1, 1}, linksDown{}
	returned := replug{}.follow(1000*ms, down).follow(9000*ms, up)
	serves := func(n *policy.Node) { n.Owning, n.ReportAge = true, time.Second }
	for _, c := range []struct {
		name       string
		links      replug
		previous   func(*policy.Node)
		masterDown time.Duration
		want       time.Duration
	}{
		{"the owner is silent", returned, func(*policy.Node) {}, 3600 * ms, 3000 * ms},
		{"a second later", returned.follow(10000*ms, up), func(*policy.Node) {}, 3600 * ms, 2000 * ms},
		{"advert_int 0.1", returned, func(*policy.Node) {}, 360 * ms, 300 * ms},
		{"advert_int 10", returned, func(*policy.Node) {}, 36000 * ms, 3000 * ms},
		{"the link flaps", returned.follow(11000*ms, down).follow(20000*ms, up), func(*policy.Node) {}, 3600 * ms, 1000 * ms},
		{"only the check has seen the return", replug{}.follow(1000*ms, down).follow(9000*ms, linksDown{withAddresses: 1}),
			func(*policy.Node) {}, 3600 * ms, 3000 * ms},
		{"the link is still down, and a hook may raise it", replug{}.follow(1000*ms, down), func(*policy.Node) {}, 3600 * ms, 0},
		{"the owner serves", returned, serves, 3600 * ms, 0},
		{"it served before the loss", returned, func(n *policy.Node) { serves(n); n.ReportAge = 9 * time.Second }, 3600 * ms, 3000 * ms},
		{"it owns without its link", returned, func(n *policy.Node) { serves(n); n.Coverage.Missing = 1 }, 3600 * ms, 3000 * ms},
		{"it lacks a tracked link", returned, func(n *policy.Node) { serves(n); n.Failures = policy.Failures{{Source: policy.Link}} }, 3600 * ms, 3000 * ms},
		{"it is drained", returned, func(n *policy.Node) { n.Drained = true }, 3600 * ms, 0},
		{"it has stopped", returned, func(n *policy.Node) { n.Faults = []string{policy.Stopping} }, 3600 * ms, 0},
		{"it is this node", returned, func(n *policy.Node) { n.Self = true }, 3600 * ms, 0},
		{"it is unknown", returned, func(n *policy.Node) { n.ID = "" }, 3600 * ms, 0},
	} {
		previous := policy.Node{ID: "a", ReportAge: time.Hour}
		c.previous(&previous)
		if _, got := c.links.turnOf(previous, policy.Node{MasterDown: c.masterDown}); got != c.want {
			t.Errorf("%s: the standby waits %v, want %v", c.name, got, c.want)
		}
	}
}

func TestOwnerKeepsTheGroupJustAfterTheLossOfALink(t *testing.T) {
	const ms = time.Millisecond
	lost := replug{}.follow(1000*ms, linksDown{tracked: 1})
	for _, c := range []struct {
		name          string
		links         replug
		timeout, want time.Duration
		inFault       bool
	}{
		{"an untracked link", lost, 300 * ms, 280 * ms, false},
		{"a long timeout", lost, 3600 * ms, AddressTimeout - 20*ms, false},
		{"a tracked link", lost, 300 * ms, 30 * ms, true},
		{"the second source reports the same link", lost.follow(1010*ms, linksDown{1, 1}), 300 * ms, 30 * ms, true},
		{"the link is back", lost.follow(1010*ms, linksDown{}), 300 * ms, 0, false},
		{"no link was lost", replug{}, 3600 * ms, 0, false},
	} {
		if got := c.links.graceLeft(1020*ms, c.timeout, c.inFault); got != c.want {
			t.Errorf("%s: graceLeft = %v, want %v", c.name, got, c.want)
		}
	}
}
