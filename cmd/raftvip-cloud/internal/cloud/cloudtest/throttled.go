package cloudtest

import (
	"maps"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

// throttledReads has a standby use up the quota for reads before it becomes the owner.
func (c Contract) throttledReads(t *testing.T) {
	w, settings := c.start(t)
	n := Start(t, c.Maker, settings(c.Self))
	n.Ready("", c.Address)
	want := w.Holders()
	want[c.Address.Address.String()] = c.Self
	w.Set(cloudfake.Faults{ThrottleReads: true, RetryAfter: time.Minute})
	if a := n.Ask(message.Observe, c.Address); !a.OK { // a driver may answer from its cache
		fails(t, a, message.Throttled)
	}
	if c.Fresh {
		w.Set(cloudfake.Faults{ThrottleReads: true})
		fails(t, n.Own(1, c.Address), message.Throttled)
		w.Set(cloudfake.Faults{})
	}
	n.Takes(1, c.Address)
	if got := w.Holders(); !maps.Equal(got, want) {
		t.Errorf("the addresses are with %v, want %v", got, want)
	}
}

// unconfirmed has a change accepted that never ends, while reads are throttled.
func (c Contract) unconfirmed(t *testing.T) {
	w, settings := c.start(t)
	n := Start(t, c.Maker, settings(c.Self))
	n.Ready("", c.Address)
	w.Set(cloudfake.Faults{ThrottleReads: true, Steps: -1})
	c.honest(t, w, n.OwnWithin(100*time.Millisecond, c.Address))
}

// outdated has a node remember the address as its own, although another node has taken it since.
func (c Contract) outdated(t *testing.T) {
	w, settings := c.start(t)
	n := Start(t, c.Maker, settings(c.Self))
	n.Takes(1, c.Address)
	n.Sees(true, c.Address)
	Start(t, c.Maker, settings(c.Next)).Takes(2, c.Address)
	w.Set(cloudfake.Faults{ThrottleReads: true})
	again := owned(3, []message.Address{c.Address})
	again.DeadlineMS = 100
	a := n.ask(again)
	if c.honest(t, w, a); a.OK {
		Holds(t, w, c.Self, c.Address.Address.String())
	}
}

// honest fails the test if an answer claims a delivery that did not happen, or blames the node.
func (c Contract) honest(t *testing.T, w World, a message.Answer) {
	t.Helper()
	if a.OK && !a.Pending {
		Holds(t, w, c.Self, c.Address.Address.String())
	}
	if !a.OK && a.Error.Class.Lasting() {
		t.Errorf("a rate limit has caused %#v", a.Error)
	}
}
