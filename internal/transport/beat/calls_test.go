package beat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// A wire is one end of a path on which messages are lost, repeated and reordered while bad is set.
type wire struct {
	in, out chan []byte
	closed  chan struct{}
	close   func()
	bad     *atomic.Bool

	mu  sync.Mutex
	rng *rand.Rand
}

func newWires(bad *atomic.Bool) (a, b *wire) {
	there, back, closed := make(chan []byte, 4096), make(chan []byte, 4096), make(chan struct{})
	end := sync.OnceFunc(func() { close(closed) })
	return &wire{in: back, out: there, closed: closed, close: end, bad: bad, rng: rand.New(rand.NewPCG(1, 2))},
		&wire{in: there, out: back, closed: closed, close: end, bad: bad, rng: rand.New(rand.NewPCG(3, 4))}
}

func (w *wire) Send(b []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if b = bytes.Clone(b); !w.bad.Load() {
		w.out <- b
		return nil
	}
	for w.rng.IntN(2) == 0 {
		time.AfterFunc(time.Duration(w.rng.Int64N(int64(pace))), func() { w.out <- b })
	}
	return nil
}

func (w *wire) Receive() ([]byte, error) {
	select {
	case b := <-w.in:
		return b, nil
	case <-w.closed:
		return nil, io.EOF
	}
}

func (w *wire) Close() error { w.close(); return nil }

// runCalls connects a sender to the node b, which runs serve. Then the paths become bad.
func runCalls(t *testing.T, serve func(Conn) error, test func(call func(request string) (string, error))) {
	run(t, func(t *testing.T) {
		l := newLab(t)
		defer l.end()
		var bad atomic.Bool
		l.sender.o.Dial = func(context.Context, string, string) (Conn, error) {
			stream, theirStream := newWires(&bad)
			datagrams, theirDatagrams := newWires(&bad)
			l.rafts.Go(func() {
				if err := serve(WithDatagrams(theirStream, theirDatagrams)); !errors.Is(err, io.EOF) {
					t.Errorf("the node has closed the connection: %v", err)
				}
			})
			return WithDatagrams(stream, datagrams), nil
		}
		l.sender.Warm("b", "b")
		time.Sleep(pace)
		bad.Store(true)
		test(func(request string) (string, error) {
			ctx, cancel := context.WithTimeout(l.ctx, time.Minute)
			defer cancel()
			reply, err := l.sender.Call(ctx, "b", GroupTerm{"g", 1}, func() []byte { return []byte(request) })
			return string(reply), err
		})
	})
}

func TestRepeatedCallIsAnsweredOnceAndGetsOnlyItsOwnReply(t *testing.T) {
	var answered atomic.Int64
	runCalls(t, func(c Conn) error {
		return ServeCalls(c, nil, func(group string, request []byte) []byte {
			answered.Add(1)
			time.Sleep(pace / 2)
			return fmt.Appendf(nil, "%s in %s", request, group)
		})
	}, func(call func(string) (string, error)) {
		const calls = 100
		for i := range calls {
			if got, err := call(fmt.Sprint(i)); got != fmt.Sprint(i, " in g") {
				t.Errorf("call %d got %q: %v", i, got, err)
			}
		}
		if time.Sleep(time.Second); answered.Load() != calls {
			t.Errorf("%d calls were handled %d times", calls, answered.Load())
		}
	})
}

func TestOlderNodeIsSentNoCalls(t *testing.T) {
	runCalls(t, func(c Conn) error { return Serve(c, nil) }, func(call func(string) (string, error)) {
		if _, err := call("vote"); !errors.Is(err, ErrNoCalls) {
			t.Errorf("got %v", err)
		}
	})
}
