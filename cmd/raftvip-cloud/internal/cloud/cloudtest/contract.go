package cloudtest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

// A World is a fake cloud that says where everything in it is.
type World interface {
	http.Handler
	Set(cloudfake.Faults)
	Changes() int
	// Holders says which machine has each address that can move; one that nobody has is not there.
	Holders() map[string]string
}

// A Contract is what each provider keeps, whatever its cloud is.
type Contract struct {
	Maker cloud.Maker
	// New is a cloud where Self, the first of the machines below, does not have the address, and where
	// other things are to stay.
	New     func() World
	Address message.Address
	// Self and Next are two machines, as Holders calls them. Next is "" where several may have the
	// address at a time.
	Self, Next string
	// Settings completes those for a machine, given the URL of the cloud. Credentials is the content
	// of the file.
	Settings func(url, machine string) message.Cloud
	Slow     bool // a change goes on after its answer
	// Swaps: the cloud refuses a late request by itself, as somebody else has moved the address since.
	Swaps  bool
	Tells  bool // credentials that only allow GET are noticed before they are needed
	Fresh  bool // a change is safe only after a fresh read
	Scarce bool // changes have so small a quota that a refused one is not repeated soon
}

// Check checks it.
func (c Contract) Check(t *testing.T) {
	t.Run("move", c.move)
	t.Run("no answer", c.noAnswer)
	t.Run("refused", c.refused)
	t.Run("busy", c.busy)
	t.Run("reads are throttled", c.throttledReads)
	t.Run("the result cannot be read", c.unconfirmed)
	if c.Next == "" {
		return
	}
	t.Run("names", c.names)
	t.Run("the last read is outdated", c.outdated)
	t.Run("late, with the gate", func(t *testing.T) { c.late(t, true) })
	t.Run("late, without the gate", func(t *testing.T) { c.late(t, false) })
}

func (c Contract) start(t *testing.T) (World, func(machine string) message.Cloud) {
	w := c.New()
	server := httptest.NewServer(w)
	t.Cleanup(server.Close)
	return w, func(machine string) message.Cloud { return WithFile(t, c.Settings(server.URL, machine)) }
}

func (c Contract) move(t *testing.T) {
	w, settings := c.start(t)
	w.Set(cloudfake.Faults{Steps: 2})
	n := Start(t, c.Maker, settings(c.Self))
	want := w.Holders()
	if a := n.Ask(message.Preflight, c.Address); !a.OK {
		t.Errorf("preflight: %v", a.Error)
	}
	ip := c.Address.Address.String()
	if a := n.Ask(message.Observe, c.Address); !a.OK || a.Here || (a.Holder == "") != (want[ip] == "") {
		t.Errorf("before: %+v, %v", a, a.Error)
	}
	if got := w.Holders(); !maps.Equal(got, want) || w.Changes() != 0 {
		t.Errorf("looking has changed %v to %v", want, got)
	}
	if a := n.Own(1, c.Address); !a.OK || !a.Changed {
		t.Errorf("ensure: %+v, %v", a, a.Error)
	}
	want[ip] = c.Self
	if got := w.Holders(); !maps.Equal(got, want) {
		t.Errorf("the addresses are with %v, want %v", got, want)
	}
	before := w.Changes()
	if a := n.Own(1, c.Address); !a.OK || a.Changed || w.Changes() != before {
		t.Errorf("ensure, once more: %+v, %v", a, a.Error)
	}
	if a := n.Ask(message.Observe, c.Address); !a.OK || !a.Here {
		t.Errorf("after: %+v, %v", a, a.Error)
	}
}

// names checks that a node can tell its peer from a stranger. Otherwise two nodes would fight in a split.
func (c Contract) names(t *testing.T) {
	_, settings := c.start(t)
	n, next := Start(t, c.Maker, settings(c.Self)), Start(t, c.Maker, settings(c.Next))
	asStandby := n.Ask(message.Observe, c.Address).Self
	n.Takes(1, c.Address)
	asOwner, seen := n.Ask(message.Observe, c.Address).Self, next.Ask(message.Observe, c.Address)
	if !slices.Equal(asStandby, asOwner) || !slices.Contains(asOwner, seen.Holder) || slices.Contains(seen.Self, seen.Holder) {
		t.Errorf("the holder calls itself %q and then %q; its peer sees %+v", asStandby, asOwner, seen)
	}
}

// noAnswer has a change carried out without an answer that says so, and then one that has no end.
func (c Contract) noAnswer(t *testing.T) {
	w, settings := c.start(t)
	w.Set(cloudfake.Faults{Lose: 1})
	n := Start(t, c.Maker, settings(c.Self))
	fails(t, n.Own(1, c.Address), message.Retryable)
	if a := n.Own(1, c.Address); !a.OK {
		t.Errorf("once more: %v", a.Error)
	}
	if got := w.Holders()[c.Address.Address.String()]; got != c.Self {
		t.Errorf("the address is with %q", got)
	}

	w, settings = c.start(t)
	if c.Slow {
		w.Set(cloudfake.Faults{Steps: -1})
	} else {
		w.Set(cloudfake.Faults{Hang: 1})
	}
	n = Start(t, c.Maker, settings(c.Self))
	fails(t, n.OwnWithin(300*time.Millisecond, c.Address), message.Retryable)
}

func (c Contract) refused(t *testing.T) {
	w, settings := c.start(t)
	w.Set(cloudfake.Faults{Deny: true})
	n := Start(t, c.Maker, settings(c.Self))
	fails(t, n.Ask(message.Preflight, c.Address), message.Auth)
	wrong := c.Address
	wrong.Words = []string{"nonsense"}
	fails(t, n.Ask(message.Preflight, wrong), message.Config)
	if c.Tells {
		w.Set(cloudfake.Faults{OnlyGet: true})
		fails(t, Start(t, c.Maker, settings(c.Self)).Ask(message.Preflight, c.Address), message.Auth)
	}
}

// busy has the provider refuse a change while another operation runs.
func (c Contract) busy(t *testing.T) {
	w, settings := c.start(t)
	w.Set(cloudfake.Faults{Busy: 1})
	n := Start(t, c.Maker, settings(c.Self))
	if c.Scarce {
		fails(t, n.OwnWithin(2*time.Second, c.Address), message.Conflict)
	}
	n.Takes(1, c.Address)
	Holds(t, w, c.Self, c.Address.Address.String())
}

func fails(t *testing.T, a message.Answer, want message.Class) {
	t.Helper()
	if a.Error == nil || a.Error.Class != want {
		t.Errorf("%+v, %v: want an error of class %s", a, a.Error, want)
	}
}

// late has an old owner's change refused as one too many, repeated by a library that knows of no
// lease, and arrive when a new owner has the address: it must not take it back. Without the gate
// it does, or the test would show nothing, unless the cloud itself refuses it.
func (c Contract) late(t *testing.T, gated bool) {
	w, settings := c.start(t)
	repeats := &repeater{gated: gated, refused: make(chan struct{}), again: make(chan struct{})}
	slow := c.Maker
	slow.New = func(ctx context.Context, s message.Cloud, client *http.Client) (cloud.Provider, error) {
		repeats.next = client.Transport
		return c.Maker.New(ctx, s, &http.Client{Transport: repeats})
	}
	loser, winner := Start(t, slow, settings(c.Self)), Start(t, c.Maker, settings(c.Next))
	w.Set(cloudfake.Faults{Throttle: 1})
	loser.send(owned(1, []message.Address{c.Address}))
	select {
	case <-repeats.refused:
	case <-time.After(15 * time.Second):
		t.Fatal("the old owner has sent no change")
	}
	loser.Lease(2, 0)
	if got := winner.Own(2, c.Address); !got.OK {
		t.Fatalf("the new owner: %v", got.Error)
	}
	ip := c.Address.Address.String()
	owner := w.Holders()[ip]
	close(repeats.again)
	got := loser.answer()
	if after := w.Holders()[ip]; (after == owner) != (gated || c.Swaps) {
		t.Errorf("%s had the address, and %q after a late request of the old owner (%+v)", owner, after, got.Error)
	}
	if gated && (got.OK || got.Error.Class != message.Expired) {
		t.Errorf("the old owner was told %+v", got)
	}
}

// A repeater sends the first change that is refused again, when it is told to.
type repeater struct {
	gated          bool
	next           http.RoundTripper
	refused, again chan struct{}
}

func (l *repeater) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r.Body.Close()
	}
	send := func(via http.RoundTripper) (*http.Response, error) {
		r := r.Clone(context.WithoutCancel(r.Context()))
		if body != nil {
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		return via.RoundTrip(r)
	}
	answer, err := send(l.next)
	if err != nil || answer.StatusCode < http.StatusBadRequest {
		return answer, err
	}
	answer.Body.Close()
	close(l.refused)
	<-l.again
	if !l.gated {
		return send(http.DefaultTransport)
	}
	return send(l.next)
}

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
