package driver

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A recorder is a driver that changes something as long as it may.
type recorder struct{ lapsed chan string }

func (recorder) Hello(_ context.Context, s message.Settings) error {
	if s.Cloud == nil {
		return &message.Error{Class: message.Config, Text: "no settings"}
	}
	return nil
}

func (recorder) Do(ctx context.Context, r message.Request) (message.Answer, error) {
	if r.Do == message.Observe {
		return message.Answer{}, errors.New("no answer")
	}
	return message.Answer{Here: true}, PermitOf(ctx).Check(time.Second)
}

func (r recorder) Lapsed(group string) { r.lapsed <- group }

func TestServePassesRequestsAndTheLease(t *testing.T) {
	in, requests := io.Pipe()
	answers, out := io.Pipe()
	d := recorder{make(chan string, 4)}
	done := make(chan error, 1)
	go func() { done <- Serve(t.Context(), in, out, d) }()
	read := json.NewDecoder(bufio.NewReader(answers))
	ask := func(r message.Request) message.Answer {
		t.Helper()
		b, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := requests.Write(append(b, '\n')); err != nil {
			t.Fatal(err)
		}
		var a message.Answer
		if r.Do == message.Lease {
			return a
		}
		if err := read.Decode(&a); err != nil {
			t.Fatal(err)
		}
		return a
	}
	class := func(a message.Answer) message.Class {
		if a.Error == nil {
			return ""
		}
		return a.Error.Class
	}
	end := func(in time.Duration) float64 { return (boottime.Now() + in).Seconds() }

	if a := ask(message.Request{ID: 1, Do: message.Ensure}); a.OK || class(a) != message.Config {
		t.Errorf("before hello: %+v", a)
	}
	if a := ask(message.Request{ID: 2, Do: message.Hello, Settings: &message.Settings{Cloud: &message.Cloud{}}}); !a.OK || a.Version != message.Version || a.ID != 2 {
		t.Errorf("hello: %+v", a)
	}
	if a := ask(message.Request{ID: 3, Do: message.Ensure, Group: "g", Epoch: 7, LeaseEnd: end(time.Hour)}); !a.OK || !a.Here {
		t.Errorf("within the lease: %+v", a)
	}
	if a := ask(message.Request{ID: 4, Do: message.Ensure, Group: "other", Epoch: 7}); class(a) != message.Expired {
		t.Errorf("without a lease: %+v", a)
	}
	if a := ask(message.Request{ID: 5, Do: message.Observe}); class(a) != message.Retryable {
		t.Errorf("any error: %+v", a)
	}
	ask(message.Request{Do: message.Lease, Group: "g", Epoch: 8})
	if got := <-d.lapsed; got != "g" {
		t.Errorf("%s has lapsed", got)
	}
	// What belongs to an epoch before is late, whatever lease it speaks of.
	if a := ask(message.Request{ID: 6, Do: message.Ensure, Group: "g", Epoch: 7, LeaseEnd: end(time.Hour)}); class(a) != message.Expired {
		t.Errorf("in an earlier epoch: %+v", a)
	}
	// The driver notices the end of a lease by its own timer, without a word from the daemon.
	ask(message.Request{Do: message.Lease, Group: "g", Epoch: 9, LeaseEnd: end(time.Hour)})
	ask(message.Request{Do: message.Lease, Group: "g", Epoch: 9, LeaseEnd: end(50 * time.Millisecond)})
	if got := testutil.Receive(t, d.lapsed, "the lease to lapse"); got != "g" {
		t.Errorf("%s has lapsed by the timer", got)
	}
	ask(message.Request{Do: message.Lease, Group: "g", Epoch: 10, LeaseEnd: end(time.Hour)})
	requests.Close()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if got := <-d.lapsed; got != "g" {
		t.Errorf("%s has lapsed at the end of the input", got)
	}
}

func TestServeRefusesMalformedRequests(t *testing.T) {
	if err := Serve(t.Context(), strings.NewReader("ensure\n"), io.Discard, recorder{}); err == nil {
		t.Error("a line that is no request was taken")
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	in, requests, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer requests.Close()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- Serve(ctx, in, io.Discard, recorder{}) }()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// An unheeded recorder has nobody who waits for its groups to lapse.
type unheeded struct{ recorder }

func (unheeded) Lapsed(string) {}

// FuzzServe: whatever is asked, a driver ends with its input, and writes only answers that say
// either that it went well or why not.
func FuzzServe(f *testing.F) {
	f.Add(`{"id":1,"do":"hello","settings":{"cloud":{}}}` + "\n" + `{"id":2,"do":"ensure","group":"g","epoch":1,"lease_end":1e9,"deadline_ms":5}` + "\n" + `{"do":"lease","group":"g"}`)
	f.Fuzz(func(t *testing.T, requests string) {
		var out strings.Builder
		_ = Serve(t.Context(), strings.NewReader(requests), &out, unheeded{}) // most input is refused
		for line := range strings.Lines(out.String()) {
			var a message.Answer
			if err := json.Unmarshal([]byte(line), &a); err != nil || a.OK != (a.Error == nil) {
				t.Errorf("%q: %v", line, err)
			}
		}
	})
}
