package beat

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

const pace = 100 * time.Millisecond

// A voter is a node that beats are sent to. It answers at once, unless told otherwise.
type voter struct {
	mu     sync.Mutex
	silent bool     // it answers nothing
	kept   [][]byte // what it got and has not answered
	conns  []*voterConn
	beats  []Batch
	at     []time.Duration // when they came
	result func(GroupTerm) Result
	dial   error
}

type voterConn struct {
	v      *voter
	now    func() time.Duration
	in     chan []byte
	closed chan struct{}
	once   sync.Once
}

func (c *voterConn) Send(b []byte) error {
	c.v.mu.Lock()
	defer c.v.mu.Unlock()
	var m Batch
	if err := parseBatch(b, &m); err != nil {
		return err
	}
	c.v.beats, c.v.at = append(c.v.beats, m), append(c.v.at, c.now())
	if c.v.silent {
		c.v.kept = append(c.v.kept, bytes.Clone(b))
		return nil
	}
	c.reply(b)
	return nil
}

func (c *voterConn) reply(b []byte) {
	var r Replier
	answer, err := r.Reply(b, c.v.result)
	if err != nil {
		panic(err)
	}
	c.in <- bytes.Clone(answer)
}

func (c *voterConn) Receive() ([]byte, error) {
	select {
	case b := <-c.in:
		return b, nil
	case <-c.closed:
		return nil, io.EOF
	}
}

func (c *voterConn) Close() error { c.once.Do(func() { close(c.closed) }); return nil }

// took returns the beats that have come since the last call, and when.
func (v *voter) took() ([]Batch, []time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	b, at := v.beats, v.at
	v.beats, v.at = nil, nil
	return b, at
}

// A leader is a group whose Raft asks for heartbeats as hashicorp/raft does.
type leader struct {
	mu       sync.Mutex
	term     uint64        // 0: it does not lead
	pace     time.Duration // 0: the usual one
	mark     uint64
	evidence []evidence
}

type evidence struct {
	node string
	term uint64
	sent time.Duration
	mark uint64
	r    Result
}

func (l *leader) Pace() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.pace, pace)
}
func (l *leader) Leads(term uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return term == l.term
}

func (l *leader) Mark(string) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mark++
	return l.mark
}

func (l *leader) Answered(node string, term uint64, sent time.Duration, mark uint64, r Result) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.evidence = append(l.evidence, evidence{node, term, sent, mark, r})
	if r.Verdict == Failed {
		return errors.New(r.Why)
	}
	return nil
}

func (l *leader) took() []evidence {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.evidence
	l.evidence = nil
	return e
}

// A lab is one sender and the nodes around it, in virtual time.
type lab struct {
	t      *testing.T
	start  time.Time
	sender *Sender
	voters map[string]*voter
	ctx    context.Context
	stop   context.CancelFunc
	ended  chan error
	rafts  sync.WaitGroup
}

func newLab(t *testing.T, voters ...string) *lab {
	l := &lab{t: t, start: time.Now(), voters: make(map[string]*voter), ended: make(chan error, 1)}
	for _, v := range voters {
		l.voters[v] = &voter{result: func(g GroupTerm) Result { return Result{Verdict: Agreed, Term: g.Term, LastLog: 5} }}
	}
	l.sender = NewSender(Options{Now: l.now, Log: testutil.Logger(t, "a"), Dial: func(_ context.Context, node, _ string) (Conn, error) {
		v := l.voters[node]
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.dial != nil {
			return nil, v.dial
		}
		c := &voterConn{v: v, now: l.now, in: make(chan []byte, 64), closed: make(chan struct{})}
		v.conns = append(v.conns, c)
		return c, nil
	}})
	l.ctx, l.stop = context.WithCancel(context.Background())
	go func() { l.ended <- l.sender.Run(l.ctx) }()
	l.warm()
	return l
}

func (l *lab) now() time.Duration { return time.Hour + time.Since(l.start) }

// warm opens a connection to every node.
func (l *lab) warm() {
	for node := range l.voters {
		l.sender.Warm(node, node)
	}
	synctest.Wait()
}

// end stops the sender, which leaves nothing behind.
func (l *lab) end() {
	l.stop()
	if err := <-l.ended; err != nil {
		l.t.Error(err)
	}
	l.rafts.Wait()
}

// raft asks for heartbeats to a node until the end, as hashicorp/raft does: with a pause
// of a tenth to a fifth of the timeout after each answer.
func (l *lab) raft(group, node string, term uint64) {
	l.rafts.Go(func() {
		for l.ctx.Err() == nil {
			l.sender.Exchange(group, node, node, term)
			time.Sleep(3 * pace / 7)
		}
	})
}

func run(t *testing.T, f func(t *testing.T)) { testutil.Synctest(t, f) }
