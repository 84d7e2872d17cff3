package beat

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A link is one path to a voter, with faults that a test sets.
type link struct {
	loss  atomic.Int64 // percent of round trips
	delay atomic.Int64
	sent  atomic.Int64
	// forgot is the number of the last connection that a firewall has forgotten.
	forgot atomic.Int64
}

type linkConn struct {
	*voterConn
	link   *link
	number int64
	rng    *rand.Rand
	late   *sync.WaitGroup
}

func (c *linkConn) Send(b []byte) error {
	c.link.sent.Add(1)
	if c.number > c.link.forgot.Load() && c.rng.Int64N(100) >= c.link.loss.Load() {
		b = bytes.Clone(b)
		c.late.Go(func() {
			time.Sleep(time.Duration(c.link.delay.Load()))
			c.reply(b)
		})
	}
	return nil
}

// A dualLab is a leader with one voter, which it reaches on two paths.
type dualLab struct {
	*lab
	leader            leader
	stream, datagrams link
	dials             atomic.Int64
}

func runDual(t *testing.T, delay time.Duration, test func(l *dualLab)) {
	run(t, func(t *testing.T) {
		l := &dualLab{lab: newLab(t), leader: leader{term: 1}}
		defer l.end()
		l.stream.delay.Store(int64(delay))
		l.datagrams.delay.Store(int64(delay))
		v := &voter{result: func(g GroupTerm) Result { return Result{Verdict: Agreed, Term: g.Term} }}
		l.sender.o.Dial = func(context.Context, string, string) (Conn, error) {
			number := l.dials.Add(1)
			on := func(path *link) Conn {
				conn := &voterConn{v: v, in: make(chan []byte, 64), closed: make(chan struct{})}
				return &linkConn{conn, path, number, rand.New(rand.NewPCG(1, 2)), &l.rafts}
			}
			return WithDatagrams(on(&l.stream), on(&l.datagrams)), nil
		}
		l.sender.Follow("g", &l.leader)
		l.raft("g", "b", 1)
		time.Sleep(10*pace + pace*9/10)
		test(l)
	})
}

// holds checks that a lease would hold for a time, and returns the messages sent on each path.
func (l *dualLab) holds(d time.Duration, path string) (stream, datagrams int64) {
	l.t.Helper()
	l.stream.sent.Store(0)
	l.datagrams.sent.Store(0)
	newest := l.now() / pace * pace
	for range d / (pace / 10) {
		time.Sleep(pace / 10)
		synctest.Wait()
		for _, e := range l.leader.took() {
			newest = max(newest, e.sent)
		}
		if age := l.now() - newest; age > pace*26/10 {
			l.t.Fatalf("the newest evidence is %v old", age)
		}
	}
	if got := l.sender.Path("b"); got != path {
		l.t.Errorf("the path is %q, want %q", got, path)
	}
	return l.stream.sent.Load(), l.datagrams.sent.Load()
}

func TestHealthyPathsCarryNoRepeats(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, pace / 4} {
		runDual(t, roundTrip, func(l *dualLab) {
			if stream, datagrams := l.holds(100*pace, "udp"); stream != 1 || datagrams != 100 {
				t.Errorf("round trip %v: 100 beats took %d datagrams and %d messages on the stream", roundTrip, datagrams, stream)
			}
		})
	}
}

func TestDatagramsKeepTheLeaseUnderLoss(t *testing.T) {
	runDual(t, time.Millisecond, func(l *dualLab) {
		l.stream.loss.Store(100)
		l.datagrams.loss.Store(75)
		l.holds(5*time.Minute, "udp")
		if !l.sender.Unreachable("b") {
			t.Error("a voter without TCP counts as reachable")
		}
	})
}

func TestStreamReplacesBlockedDatagrams(t *testing.T) {
	runDual(t, time.Millisecond, func(l *dualLab) {
		l.datagrams.loss.Store(100)
		l.holds(10*pace, "") // the connection is new
		l.holds(checkEvery, "tcp")
		if stream, datagrams := l.holds(100*pace, "tcp"); stream != 100 || datagrams != 5 {
			t.Errorf("100 beats took %d datagrams and %d messages on the stream", datagrams, stream)
		}
		l.datagrams.loss.Store(0)
		l.holds(2*checkEvery, "udp")
	})
}

func TestStreamThatThePeerLostIsReplacedWithoutAGap(t *testing.T) {
	runDual(t, time.Millisecond, func(l *dualLab) {
		l.stream.forgot.Store(1)
		l.holds(3*replaceAfter, "udp")
		if l.dials.Load() != 2 || l.sender.Unreachable("b") {
			t.Errorf("after %d dials the voter is unreachable: %v", l.dials.Load(), l.sender.Unreachable("b"))
		}
	})
}

func TestQuickRepeatsEndForANodeThatIsGone(t *testing.T) {
	runDual(t, time.Millisecond, func(l *dualLab) {
		l.stream.loss.Store(100)
		l.datagrams.loss.Store(100)
		time.Sleep((lostAfter + 1) * pace)
		l.datagrams.sent.Store(0)
		time.Sleep(100 * pace)
		if sent := l.datagrams.sent.Load(); sent > 100*(repeatShare+1) {
			t.Errorf("%d datagrams in 100 intervals", sent)
		}
	})
}

// A node that leads nothing sends few datagrams, and its first can arrive before the other node has a socket for it.
func TestOneLostDatagramDoesNotCountAsBlocked(t *testing.T) {
	for blocked, want := range map[bool]string{false: "udp", true: "tcp"} {
		runDual(t, time.Millisecond, func(l *dualLab) {
			l.datagrams.loss.Store(100)
			for began := l.now(); l.now()-began < 2*idleFor; time.Sleep(pace) {
				l.sender.Warm("c", "c")
				synctest.Wait()
				if sent, _ := l.sender.Datagrams("c"); sent > 0 && !blocked {
					l.datagrams.loss.Store(0)
				}
				if !blocked && l.sender.Path("c") == "tcp" {
					t.Fatalf("Path = tcp %v after one lost datagram", l.now()-began)
				}
			}
			if got := l.sender.Path("c"); got != want {
				t.Errorf("with datagrams blocked: %t, Path = %q; want %q", blocked, got, want)
			}
		})
	}
}

// The other node offers calls on the stream of a new connection, before any datagram is sent.
func TestUntriedDatagramsDoNotCountAsBlocked(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t)
		defer l.end()
		l.sender.o.Dial = func(context.Context, string, string) (Conn, error) {
			stream, theirs := newWires(new(atomic.Bool))
			datagrams, _ := newWires(new(atomic.Bool))
			return WithDatagrams(stream, datagrams), theirs.Send(appendAnswer(nil, Answer{Seq: callsOffered}))
		}
		l.sender.Warm("b", "b")
		time.Sleep(pace)
		if path := l.sender.Path("b"); path != "" {
			t.Errorf("Path = %q before the first datagram; want none", path)
		}
	})
}
