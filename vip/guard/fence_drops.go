package guard

import (
	"cmp"
	"time"
)

const (
	// dropsLast is how long drops must go on to be reported. After a move, clients need less to learn the new owner.
	dropsLast = 5 * time.Second
	// dropsPause is the time without a drop that ends a series.
	dropsPause = 15 * time.Second
)

// A dropSeries follows a counter, and tells lasting drops from a burst.
type dropSeries struct {
	count       uint64
	first, last time.Duration // when the counter was seen to grow
	lasting     bool
}

func (s dropSeries) next(now time.Duration, count uint64) dropSeries {
	if now-s.last >= dropsPause {
		s.first = 0
	}
	if count > s.count {
		s.first, s.last = cmp.Or(s.first, now), now
	}
	s.count, s.lasting = count, s.first != 0 && s.last-s.first >= dropsLast
	return s
}

// watchDrops reads the counter of the fences. The caller holds arming.
func (g *Guard) watchDrops() error {
	count, err := g.backend.fenceDrops()
	if err != nil {
		return err
	}
	g.state.Lock()
	defer g.state.Unlock()
	g.fenceDrops = g.fenceDrops.next(g.opts.Now(), count)
	return nil
}

// KeepsDropping reports whether fences have dropped packets for several seconds, and still do. Some machine then
// expects this node to answer for an address that it does not own. It never blocks.
func (g *Guard) KeepsDropping() bool {
	g.state.Lock()
	defer g.state.Unlock()
	return g.fenceDrops.lasting
}
