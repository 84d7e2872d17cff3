package register

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// A slowStore takes as long for a read as the cell's name says, and ignores its context.
type slowStore struct{ Store }

func (slowStore) Run(context.Context) error { return nil }

func (slowStore) Read(_ context.Context, cell string) (string, bool, error) {
	d, err := time.ParseDuration(cell)
	time.Sleep(d)
	return cell, true, err
}

// simulate runs a client whose drivers are goroutines. The first ones are given; later ones work.
func simulate(t *testing.T, first ...func(io.Closer)) *Client {
	c := New(Location{Kind: File, Path: "mnt"}, Local{}, nil)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		c.supervise(t.Context(), func(calls []call) error {
			in, to := io.Pipe()
			from, out := io.Pipe()
			if len(first) > 0 {
				first[0](out)
				first = first[1:]
			} else {
				running.Go(func() {
					out.CloseWithError(Serve(t.Context(), in, out, func(Location, Local) (Store, error) { return slowStore{}, nil }))
				})
			}
			s := newSession(calls)
			err := s.run(t.Context(), hello{Protocol: protocol, Location: c.location.String()}, c.calls, to, from)
			s.fail(err)
			return err
		})
	})
	return c
}

func wantRead(t *testing.T, c *Client, cell string, ok bool, took time.Duration) {
	t.Helper()
	began := time.Now()
	if value, _, err := c.Read(t.Context(), cell); (err == nil) != ok || ok && value != cell || time.Since(began) != took {
		t.Errorf("Read(%s) = %q, %v after %v; want success %t after %v", cell, value, err, time.Since(began), ok, took)
	}
}

func TestLateAnswerGoesToNoOtherCall(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		c := simulate(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := c.Read(ctx, "2s"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
		wantRead(t, c, "1ms", true, time.Millisecond)
		wantRead(t, c, "3s", true, 3*time.Second)
	})
}

func TestHungDriverIsReplaced(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		c := simulate(t)
		wantRead(t, c, "1h", false, hungAfter)
		wantRead(t, c, "0s", true, 0)
	})
}

func TestFrozenDriverIsReplacedWhileIdle(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		c := simulate(t, func(io.Closer) {})
		time.Sleep(time.Minute)
		wantRead(t, c, "0s", true, 0)
	})
}

func TestCallShortensThePauseAfterACrash(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		c := simulate(t, func(out io.Closer) { out.Close() })
		wantRead(t, c, "0s", false, 0)
		time.Sleep(restartInterval)
		wantRead(t, c, "0s", true, 0)
	})
}
