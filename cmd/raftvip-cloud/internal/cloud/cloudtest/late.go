package cloudtest

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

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
