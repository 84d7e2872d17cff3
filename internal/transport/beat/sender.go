package beat

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"
)

var (
	// ErrSendAlone means that the caller must send an ordinary heartbeat. The node may not support
	// beats, or may not have accepted the leader yet. There may be no connection, and the sender
	// never waits for one. Or the last beat is unanswered, which may be the connection's fault.
	ErrSendAlone = errors.New("an ordinary heartbeat is required")
	// ErrNotLed means that this node no longer leads the group in that term.
	ErrNotLed = errors.New("this node no longer leads the group in that term")
	// ErrClosed means that the sender is closed.
	ErrClosed = errors.New("the sender of coalesced heartbeats is closed")
)

const (
	// An unanswered beat is repeated after 1/repeatShare of the interval. A lost segment would
	// otherwise wait for TCP's retransmission timer of 200 ms.
	repeatShare = 3
	// askedFor is for how many intervals a group stays listed after it has asked for a
	// heartbeat. Beats from a live node must not hide a group that hangs.
	askedFor = 2
	// dialPause is the time between two attempts to connect to a node.
	dialPause = 100 * time.Millisecond
	// idleFor is how long a stream may be idle before it is probed.
	idleFor = 10 * time.Second
	// maxOutstanding limits the unanswered beats on a connection.
	maxOutstanding = 16
	// fewGroups is how many groups a beat can list without allocating.
	fewGroups = 4
)

// Interval returns the time between beats for a group that needs one at least every pace. A silence
// begins at the last beat, so slow beats would use up the margin that a long timeout has for pauses.
func Interval(pace time.Duration) time.Duration { return max(min(pace, 400*time.Millisecond), pace/2) }

// A Source is a group whose heartbeats a Sender sends.
type Source interface {
	// Pace returns the time between beats that the group needs. The shortest pace of all groups
	// applies, and all nodes get their beats together, at multiples of it.
	Pace() time.Duration
	// Leads reports whether this node leads the group in term.
	Leads(term uint64) bool
	// Mark is called just before a beat is sent to a node. Its result is passed to Answered.
	Mark(node string) uint64
	// Answered is called once per beat with a node's reply for term. sent is the instant just
	// before the beat was first sent. The error is passed to the caller of Exchange.
	Answered(node string, term uint64, sent time.Duration, mark uint64, r Result) error
}

// An Alarm is a timer that can be reset while a goroutine waits for it.
type Alarm interface {
	// Set makes Wait return once, after the given time.
	Set(time.Duration)
	Wait()
}

// A timer is an Alarm based on package time, which also works in virtual time.
type timer struct{ *time.Timer }

// Set implements Alarm.
func (t timer) Set(d time.Duration) { t.Reset(d) }

// Wait implements Alarm.
func (t timer) Wait() { <-t.C }

// Options configures a Sender.
type Options struct {
	// Dial connects to a node at an address, before the context ends.
	Dial func(ctx context.Context, node, address string) (Conn, error)
	// Now is the clock for the instants that are passed to a Source.
	Now func() time.Duration
	// Sleep is the number of consecutive Agreed replies that Exchange waits through.
	Sleep int
	// Alarm schedules the sender's work. Nil means a timer from package time.
	Alarm Alarm
	Log   *slog.Logger
	// RoundTrip, if not nil, is called with a node's response time for each beat. It must not
	// block.
	RoundTrip func(node string, took time.Duration)
}

// A Sender sends a node's beats, once Run is called.
type Sender struct {
	o    Options
	ctx  context.Context // for dialling
	stop context.CancelFunc

	mu      sync.Mutex
	closed  bool
	due     bool          // Run must wake at once
	last    time.Duration // the last tick
	sources map[string]Source
	pairs   map[string]*pair // by node
	needTCP []GroupTerm      // see RequireStreamsFor
	asleep  bool             // no beat is scheduled
	readers sync.WaitGroup   // goroutines that dial and read
}

// NewSender returns a Sender without groups.
func NewSender(o Options) *Sender {
	ctx, stop := context.WithCancel(context.Background())
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	if o.Alarm == nil {
		o.Alarm = timer{time.NewTimer(time.Hour)}
	}
	return &Sender{o: o, ctx: ctx, stop: stop, last: -1, sources: make(map[string]Source), pairs: make(map[string]*pair)}
}

// Follow registers a group. Its heartbeats are sent from its first Exchange on.
func (s *Sender) Follow(group string, source Source) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sources[group] = source
}

// Leave undoes Follow, and ends all calls of Exchange that wait for that group.
func (s *Sender) Leave(group string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.sources, group)
	for _, p := range s.pairs {
		if l := p.groups[group]; l != nil {
			l.answer(outcome{err: ErrNotLed})
			delete(p.groups, group)
		}
	}
}

// Warm keeps a live connection to a node, by sending an empty beat if the connection is idle. Call
// it about once a second for each member, so that a new leader does not start with a handshake.
func (s *Sender) Warm(node, address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.o.Now()
	p := s.pairLocked(node, address)
	switch {
	case s.closed || now < p.notBefore:
	case p.conn == nil:
		s.dialLocked(p, now)
	case len(p.outstanding) > 0 && now-p.outstanding[0].at > s.patience():
		s.replaceLocked(p, now)
		if p.conn != nil && len(p.newest.groups) == 0 {
			s.transmitLocked(p, p.message, viaDatagram, now)
		} else if p.conn != nil && now-p.newest.at > s.patience() {
			s.sendLocked(p, nil, now) // a beat is not repeated after its leader has stopped
		}
	case len(p.outstanding) == 0 && now-p.newest.at >= idleFor:
		s.sendLocked(p, nil, now)
	}
}

// Forget closes the connections to all nodes for which keep returns false.
func (s *Sender) Forget(keep func(node string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for node, p := range s.pairs {
		if !keep(node) {
			s.breakLocked(p)
			delete(s.pairs, node)
		}
	}
}

// A pair is the state of the beats to one node.
type pair struct {
	node, address string
	groups        map[string]*listed
	conn          Conn
	dialing       bool
	dialled       time.Duration // when the last dial began
	notBefore     time.Duration // earliest time of the next dial
	newest        sent
	message       []byte // newest, encoded; never overwritten, because a Conn may keep it
	outstanding   []sent // oldest first
	repeat        time.Duration
	paths         paths
	datagrams     struct{ sent, answered uint64 } // of beats, over all connections
	takesCalls    bool                            // the node has offered that on conn
	lastCall      uint64
	calls         map[uint64]chan []byte // the pending calls, by ID
}

// A listed is one group in the beats to one node.
type listed struct {
	term    uint64
	asked   time.Duration
	waiters []chan outcome
	agreed  int // Agreed replies that the waiters were not woken for
}

// An outcome is the result of an Exchange.
type outcome struct {
	result Result
	err    error
}

// A sent is a beat that was sent. Its lists never change, so beats can share them.
type sent struct {
	seq    uint64
	at     time.Duration
	groups []GroupTerm
	marks  []uint64
}

// Exchange lists a group that this node leads in term in the beats to a node. It returns at the
// first reply other than Agreed, or after waiting through Options.Sleep such replies. The error is
// one of this package's, or the one that the Source returned for the reply.
func (s *Sender) Exchange(group, node, address string, term uint64) (Result, error) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return Result{}, ErrClosed
	}
	if s.sources[group] == nil {
		s.mu.Unlock()
		return Result{}, ErrNotLed
	}
	now := s.o.Now()
	p := s.pairLocked(node, address)
	if s.withheldLocked(p, GroupTerm{group, term}, now) {
		s.mu.Unlock()
		return Result{}, ErrSendAlone
	}
	if p.conn == nil {
		s.dialLocked(p, now)
		s.mu.Unlock()
		return Result{}, ErrSendAlone
	}
	l := p.groups[group]
	if l == nil {
		l = &listed{}
		p.groups[group] = l
	}
	if term < l.term { // a late heartbeat of an earlier term
		s.mu.Unlock()
		return Result{}, ErrNotLed
	}
	if l.term != term {
		l.answer(outcome{err: ErrNotLed})
		l.term = term
	}
	l.asked = now
	answer := make(chan outcome, 1)
	l.waiters = append(l.waiters, answer)
	if s.asleep { // recompute the schedule: the pace may have changed
		s.wakeUpLocked()
	}
	s.mu.Unlock()
	o := <-answer // sent at the latest when the connection ends
	return o.result, o.err
}

func (s *Sender) pairLocked(node, address string) *pair {
	p := s.pairs[node]
	if p == nil {
		p = &pair{node: node, address: address, groups: make(map[string]*listed), calls: make(map[uint64]chan []byte)}
		s.pairs[node] = p
	}
	if p.address != address {
		p.address = address
		s.breakLocked(p)
	}
	return p
}

func (l *listed) answer(o outcome) {
	for _, w := range l.waiters {
		w <- o
	}
	l.waiters, l.agreed = l.waiters[:0], 0
}

// answer ends all exchanges with the node with the same error.
func (p *pair) answer(err error) {
	for _, l := range p.groups {
		l.answer(outcome{err: err})
	}
}

// wakeUpLocked wakes Run at once.
func (s *Sender) wakeUpLocked() {
	s.due = true
	s.o.Alarm.Set(0)
}

// busyLocked reports whether there is something to send at the next tick.
func (s *Sender) busyLocked(now time.Duration) bool {
	for _, p := range s.pairs {
		for _, l := range p.groups {
			if s.listedLocked(l, now) {
				return true
			}
		}
	}
	return false
}

func (s *Sender) listedLocked(l *listed, now time.Duration) bool {
	return len(l.waiters) > 0 || l.term != 0 && now-l.asked <= askedFor*s.interval()
}

// Run sends beats until ctx ends, then waits for its goroutines.
func (s *Sender) Run(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.wakeUpLocked()
	})()
	for ctx.Err() == nil {
		s.mu.Lock()
		s.due = false
		now := s.o.Now()
		tick := s.tickLocked(now)
		if busy := s.busyLocked(now); busy && tick != s.last {
			s.last = tick
			for _, p := range s.pairs {
				s.beatLocked(p, now)
			}
		} else if busy {
			for _, p := range s.pairs {
				s.repeatLocked(p, now)
			}
		}
		s.setTimerLocked()
		s.mu.Unlock()
		s.o.Alarm.Wait()
	}
	s.Close()
	s.readers.Wait()
	return nil
}

// tickLocked returns the latest instant, up to now, at which beats were due.
func (s *Sender) tickLocked(now time.Duration) time.Duration {
	interval := s.interval()
	return now / interval * interval
}

// interval returns the current time between two beats.
func (s *Sender) interval() time.Duration {
	shortest := time.Second
	for _, source := range s.sources {
		shortest = min(shortest, source.Pace())
	}
	return max(shortest, time.Millisecond)
}

// patience returns how long beats may stay unanswered before the connection is replaced. It is also
// the dial timeout.
func (s *Sender) patience() time.Duration { return max(6*s.interval(), 500*time.Millisecond) }

// setTimerLocked sets the alarm to the next instant at which there is work. An idle sender sleeps
// until it is woken.
func (s *Sender) setTimerLocked() {
	now := s.o.Now()
	next := time.Hour
	busy := s.busyLocked(now)
	s.asleep = !busy && !s.due
	switch {
	case s.due, busy && s.tickLocked(now) != s.last: // already due
		next = 0
	case busy:
		next = s.last + s.interval() - now
		for _, p := range s.pairs {
			if p.repeat != 0 {
				next = min(next, p.repeat-now)
			}
		}
	}
	s.o.Alarm.Set(max(next, 0))
}

// beatLocked sends a beat to a node, if any group is listed for it.
func (s *Sender) beatLocked(p *pair, now time.Duration) {
	groups := make([]GroupTerm, 0, fewGroups)
	for name, l := range p.groups {
		source := s.sources[name]
		switch {
		case !s.listedLocked(l, now):
			delete(p.groups, name)
		case source == nil || !source.Leads(l.term):
			l.answer(outcome{err: ErrNotLed})
			delete(p.groups, name)
		case s.withheldLocked(p, GroupTerm{name, l.term}, now):
			l.answer(outcome{err: ErrSendAlone})
			delete(p.groups, name)
		case len(groups) < MaxGroups:
			if len(l.waiters) > 0 {
				l.asked = now // a waiting group counts as asking
			}
			groups = append(groups, GroupTerm{name, l.term})
		}
	}
	if len(groups) == 0 {
		return
	}
	if n := len(p.outstanding); n > 0 {
		// An ordinary heartbeat can hang in TCP, and the group's beats would then stop.
		if n > 1 || !p.paths.datagramsWork(now, s.interval()) {
			p.answer(ErrSendAlone)
		}
		if now-p.outstanding[0].at > s.patience() {
			s.replaceLocked(p, now)
		}
	}
	if p.conn == nil {
		p.answer(ErrSendAlone)
		s.dialLocked(p, now)
		return
	}
	if p.paths.stream.silentFor(replaceAfter, now) {
		s.replaceLocked(p, now)
	}
	if p.conn == nil {
		return
	}
	s.sendLocked(p, groups, now)
}

// sendLocked sends a beat for groups on the open connection. now was read before the call, so it is
// before the first send.
func (s *Sender) sendLocked(p *pair, groups []GroupTerm, now time.Duration) {
	marks := make([]uint64, 0, fewGroups)
	for _, g := range groups {
		marks = append(marks, s.sources[g.Group].Mark(p.node))
	}
	m := sent{seq: p.newest.seq + 1, at: now, groups: shareOrClone(p.newest.groups, groups), marks: shareOrClone(p.newest.marks, marks)}
	p.newest, p.message = m, AppendBatch(nil, Batch{Seq: m.seq, Groups: m.groups})
	if len(p.outstanding) >= maxOutstanding {
		p.outstanding = slices.Delete(p.outstanding, 1, 2) // the first says since when the node is silent
	}
	p.outstanding = append(p.outstanding, m)
	on := p.paths.probe(m.at)
	if len(groups) > 0 {
		interval := s.interval()
		on, p.repeat = p.paths.first(m.at, interval), p.paths.next(m.at, m.at, interval)
	}
	s.transmitLocked(p, p.message, on, m.at)
}

// shareOrClone returns kept if it equals list, and otherwise a copy of list.
func shareOrClone[T comparable](kept, list []T) []T {
	if slices.Equal(kept, list) {
		return kept
	}
	return append([]T(nil), list...) // slices.Clone would move list to the heap
}

// repeatLocked repeats the newest unanswered beat. It keeps its original timestamp.
func (s *Sender) repeatLocked(p *pair, now time.Duration) {
	n := len(p.outstanding)
	if n == 0 || p.conn == nil || p.repeat == 0 || now < p.repeat {
		return
	}
	m, interval := p.outstanding[n-1], s.interval()
	p.repeat = p.paths.next(m.at, now, interval)
	// A firewall may have forgotten the connection. Its successor must work before the lease ends.
	if !p.paths.datagramsWork(now, interval) && p.paths.stream.silentFor(2*p.paths.roundTrip, now) && now-p.dialled > s.patience() {
		s.dialLocked(p, now)
	}
	s.transmitLocked(p, p.message, p.paths.again(m.at, now, interval), now)
}

// Close ends all calls of Exchange. Run calls it when it ends.
func (s *Sender) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.stop()
	for _, p := range s.pairs {
		p.answer(ErrClosed)
		s.breakLocked(p)
	}
}
