package cloud_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A poster sends one change, whatever it is asked.
type poster struct {
	url    string
	client *http.Client
	trace  httptrace.ClientTrace
}

func (p *poster) post(ctx context.Context) error {
	r, err := http.NewRequestWithContext(httptrace.WithClientTrace(ctx, &p.trace), http.MethodPost, p.url, nil)
	if err != nil {
		return err
	}
	answer, err := p.client.Do(r)
	if err != nil {
		return cloud.Fault("post", err, message.Retryable)
	}
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return cloud.Fault("post", fmt.Errorf("%s", answer.Status), cloud.ClassOf(answer.StatusCode))
	}
	return nil
}

func (p *poster) Preflight(ctx context.Context, _, _ []message.Address) error { return p.post(ctx) }

func (p *poster) Observe(context.Context, []message.Address) (cloud.Location, error) {
	return cloud.Location{Holder: "somebody"}, nil
}

func (p *poster) Ensure(ctx context.Context, _ []message.Address) (bool, error) {
	return true, p.post(ctx)
}

// start starts a poster and what it posts to, which counts the requests.
func start(t *testing.T, s message.Cloud, trace httptrace.ClientTrace, answer http.HandlerFunc) (n *cloudtest.Node, made, arrived *atomic.Int32) {
	made, arrived = new(atomic.Int32), new(atomic.Int32)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrived.Add(1)
		answer(w, r)
	}))
	t.Cleanup(server.Close)
	return cloudtest.Start(t, cloud.Maker{New: func(_ context.Context, _ message.Cloud, c *http.Client) (cloud.Provider, error) {
		made.Add(1)
		return &poster{url: server.URL, client: c, trace: trace}, nil
	}}, s), made, arrived
}

func fine(http.ResponseWriter, *http.Request) {}

func TestOnlyEnsureChangesTheCloud(t *testing.T) {
	n, _, arrived := start(t, message.Cloud{}, httptrace.ClientTrace{}, fine)
	n.Lease(1, time.Minute)
	if a := n.Ask(message.Preflight); a.OK || arrived.Load() != 0 {
		t.Errorf("preflight changed something: %+v", a)
	}
	if a := n.Own(1); !a.OK || !a.Changed || arrived.Load() != 1 {
		t.Errorf("ensure: %+v %v", a, a.Error)
	}
}

// A request that has waited for its connection is not sent when another epoch has begun.
func TestRequestIsNotSentIfTheLeaseEndsWhileConnecting(t *testing.T) {
	var n *cloudtest.Node
	ended := httptrace.ClientTrace{ConnectDone: func(string, string, error) {
		n.Lease(2, time.Minute)
	}}
	n, _, arrived := start(t, message.Cloud{}, ended, fine)
	if a := n.Own(1); a.OK || a.Error.Class != message.Expired || arrived.Load() != 0 {
		t.Errorf("%+v, %d requests", a, arrived.Load())
	}
}

func TestMaxMovesLimitsOnlyAFight(t *testing.T) {
	n, _, arrived := start(t, message.Cloud{MaxMoves: 4}, httptrace.ClientTrace{}, fine)
	for range 3 { // the takeover is free
		if a := n.Own(1); !a.OK {
			t.Fatal(a.Error)
		}
	}
	a := n.Own(1)
	if a.OK || a.Error.Class != message.Throttled || arrived.Load() != 3 {
		t.Fatalf("the third move back: %+v", a)
	}
	if wait := time.Duration(a.Error.RetryAfterMS) * time.Millisecond; wait < 29*time.Minute || wait > 30*time.Minute {
		t.Errorf("the next move is in %s", wait)
	}
	for epoch := range uint64(25) {
		n.Takes(2 + epoch)
	}
	added := cloudtest.Address("10.0.0.51")
	n.Takes(26, added)
	if a := n.Own(26, added); a.OK {
		t.Error("a takeover has refilled the budget")
	}
}

func TestFailedMovesSpendNoBudget(t *testing.T) {
	var fails atomic.Bool
	n, _, _ := start(t, message.Cloud{MaxMoves: 1}, httptrace.ClientTrace{}, func(w http.ResponseWriter, _ *http.Request) {
		if fails.Load() {
			w.WriteHeader(http.StatusAccepted) // which the poster takes for a failed action
		}
	})
	for _, move := range []string{"the takeover", "the move back"} {
		fails.Store(true)
		for range 5 {
			n.Own(1)
		}
		fails.Store(false)
		if a := n.Own(1); !a.OK {
			t.Errorf("%s: %v", move, a.Error)
		}
	}
}

func TestDriverHonoursRetryAfter(t *testing.T) {
	n, _, arrived := start(t, message.Cloud{}, httptrace.ClientTrace{}, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "60")
		w.WriteHeader(http.StatusTooManyRequests)
	})
	for range 2 {
		a := n.Own(1)
		if a.OK || a.Error.Class != message.Throttled || a.Error.RetryAfterMS < 50_000 || a.Error.RetryAfterMS > 60_000 {
			t.Errorf("%+v", a.Error)
		}
	}
	if arrived.Load() != 1 {
		t.Errorf("%d requests, though asked to stay away", arrived.Load())
	}
}

func TestChangedCredentialsAreReloaded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	write := func(s string) {
		if err := os.WriteFile(file, []byte(s), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a")
	n, made, _ := start(t, message.Cloud{Credentials: file}, httptrace.ClientTrace{}, fine)
	for i, content := range []string{"", "", "changed"} {
		if content != "" {
			write(content)
		}
		if a := n.Ask(message.Observe); !a.OK || a.Holder != "somebody" {
			t.Errorf("%d: %+v", i, a)
		}
	}
	if made.Load() != 2 {
		t.Errorf("the provider was made %d times", made.Load())
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if a := n.Ask(message.Observe); a.OK || a.Error.Class != message.Config || !strings.Contains(a.Error.Text, file) {
		t.Errorf("without the file: %+v", a)
	}
}
