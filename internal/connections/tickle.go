package connections

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// A node sends at most tickleBurst tickle ACKs at once, and one per tickleSpacing on average.
	tickleBurst   = 125
	tickleSpacing = 40 * time.Microsecond
	// maxQueued and maxBatches limit what other members can make this node remember.
	maxQueued  = 4 * maxFlows
	maxBatches = 4096
	// takeoverWait is how long the connections of a planned move wait for this node to own.
	takeoverWait = 10 * time.Second
)

// ticklePauses separate the rounds of a batch. Linux answers one such ACK in 500 ms, and a cloud may need
// many seconds to deliver the address to its new owner.
var ticklePauses = [...]time.Duration{600 * time.Millisecond, 3 * time.Second, 15 * time.Second}

// A batch has connections that another node had. This node tickles them when it owns their group.
type batch struct {
	group, from string
	flows       []tcpconn.Flow
	uncounted   int // see report
	// shared marks an owner's periodic list, which its next one replaces. reported marks a list whose
	// sender writes the history.
	shared, reported bool
	expires          time.Duration // if this node does not own then

	// Only receiveLoop uses the following fields.
	round, sent int
	due         time.Duration
}

type tickleQueue struct {
	wake chan struct{}

	mu      sync.Mutex
	batches []*batch
}

func (q *tickleQueue) add(b *batch) error {
	if len(b.flows) == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	queued := len(b.flows)
	for _, other := range q.batches {
		queued += len(other.flows)
	}
	if queued > maxQueued || len(q.batches) >= maxBatches {
		return errors.New("too many connections already wait for a tickle ACK")
	}
	q.batches = append(q.batches, b)
	wait.Notify(q.wake)
	return nil
}

// remove deletes the batches that match, and returns the others.
func (q *tickleQueue) remove(match func(*batch) bool) []*batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.batches = slices.DeleteFunc(q.batches, match)
	return slices.Clone(q.batches)
}

// shared counts the connections in the owners' lists.
func (q *tickleQueue) shared() (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.batches {
		if b.shared {
			n += len(b.flows)
		}
	}
	return n
}

func (q *tickleQueue) dropShared(group string) {
	q.remove(func(b *batch) bool { return b.shared && b.group == group })
}

// hear handles the report of a previous owner.
func (s *Service) hear(ctx context.Context, r report) (receipt, error) {
	open, err := s.flowsIn(r.Group, r.Open)
	if err != nil {
		return receipt{}, err
	}
	reset, err := s.flowsIn(r.Group, r.Reset)
	if err != nil {
		return receipt{}, err
	}
	from := s.cfg.Node.Caller(ctx)
	owning := s.cfg.Node.Role(r.Group).Owning
	reply := receipt{Relaying: s.relays.renew(from, r, open, owning)}
	if owning {
		outlook := s.cfg.Node.Outlook(r.Group)
		reply.Down = outlook.Stopping + outlook.Down
	}
	return reply, s.tickles.add(&batch{group: r.Group, from: from, flows: reset, uncounted: max(r.Uncounted, 0), reported: true, expires: s.cfg.Now() + takeoverWait})
}

// flowsIn returns the listed connections to the addresses of a group. A member cannot make this node
// send from any other address.
func (s *Service) flowsIn(group string, list flowList) ([]tcpconn.Flow, error) {
	flows, err := list.unpack()
	if len(flows) == 0 {
		return nil, err
	}
	virtual := make(map[netip.Addr]bool)
	for _, a := range s.cfg.Node.Addresses(group) {
		virtual[a.Addr()] = true
	}
	return slices.DeleteFunc(flows, func(f tcpconn.Flow) bool { return !virtual[f.Local.Addr()] }), nil
}

// receiveLoop does a new owner's work until ctx ends. It has no timer while there is none.
func (s *Service) receiveLoop(ctx context.Context) {
	for ctx.Err() == nil {
		next := s.expireArrivals()
		b, due := s.nextBatch()
		if b != nil {
			began := s.cfg.Now()
			sent := s.tickle(b)
			time.Sleep(began + time.Duration(sent)*tickleSpacing - s.cfg.Now())
			continue
		}
		var timer <-chan time.Time
		if next = min(next, due); next != never {
			timer = time.After(next - s.cfg.Now())
		}
		select {
		case <-ctx.Done():
		case <-s.tickles.wake:
		case <-timer:
		}
	}
}

// expireArrivals queues the connections of previous owners that have fallen silent.
func (s *Service) expireArrivals() (next time.Duration) {
	expired, next := s.relays.expire()
	for group, a := range expired {
		if err := s.tickles.add(&batch{group: group, from: a.from, flows: a.open}); err != nil {
			s.cannotTickle(err)
		}
	}
	return next
}

// nextBatch returns the due batch that has had the fewest rounds, and when another is due.
func (s *Service) nextBatch() (best *batch, next time.Duration) {
	now, next := s.cfg.Now(), never
	for _, b := range s.tickles.remove(func(b *batch) bool { return b.round > len(ticklePauses) }) {
		switch announced := s.cfg.Node.Role(b.group).Announced; {
		case !announced && now >= b.expires:
			s.tickles.remove(func(other *batch) bool { return other == b })
		case !announced:
			next = min(next, b.expires)
		case b.due > now:
			next = min(next, b.due)
		case best == nil || b.round < best.round:
			best = b
		}
	}
	return best, next
}

// tickle sends the next burst of a batch and returns its size.
func (s *Service) tickle(b *batch) int {
	burst := b.flows[b.sent:min(b.sent+tickleBurst, len(b.flows))]
	if err := s.cfg.Kernel.Tickle(burst, b.round); err != nil && b.sent == 0 {
		s.cannotTickle(err)
	}
	if b.sent += len(burst); b.sent < len(b.flows) {
		return len(burst)
	}
	if b.round == 0 && len(b.flows) > b.uncounted {
		s.recordTickled(b)
	}
	if b.round < len(ticklePauses) {
		b.due = s.cfg.Now() + ticklePauses[b.round]
	}
	b.round, b.sent = b.round+1, 0
	return len(burst)
}

func (s *Service) recordTickled(b *batch) {
	s.tickles.mu.Lock()
	b.shared = false // the failover is over
	s.tickles.mu.Unlock()
	s.count(0, 0, len(b.flows)-b.uncounted)
	s.cfg.Node.Publish()
	from, term := s.cfg.Node.Name(b.from), s.cfg.Node.Role(b.group).Term
	s.cfg.Log.Info("sent tickle ACKs to the previous owner's clients", "from", from, "count", len(b.flows)-b.uncounted)
	if !b.reported {
		s.background(func() { s.note(b.group, term, fmt.Sprintf("connections of %s: %d tickled", from, len(b.flows))) })
	}
}

func (s *Service) cannotTickle(err error) {
	s.cfg.Log.Warn("cannot send tickle ACKs; the previous owner's clients may wait", "error", err)
}
