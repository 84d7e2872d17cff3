package port

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// A handshake is a node's most expensive operation, and all groups want a connection to a member at
// the same moment. So only one of them dials, and after a failure all of them back off. Otherwise
// the retries of many groups would take the CPU time that the leases need.
const (
	dialPauseMin = 50 * time.Millisecond
	dialPauseMax = time.Second
)

var errJustFailed = errors.New("the node was unreachable a moment ago")

// A dialGate serializes the dials to one member.
type dialGate struct {
	busy  chan struct{} // holds a token during a dial
	pause time.Duration // backoff after the last failure
	next  time.Time     // earliest time of the next attempt
	// called means that the member has connected to this node since the last dial, which ends the backoff.
	called atomic.Bool
}

// dialGates holds the dialGate of each member, by node ID.
type dialGates struct {
	now func() time.Time

	mu sync.Mutex
	of map[string]*dialGate
}

func (g *dialGates) gate(node string) *dialGate {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.of == nil {
		g.of = make(map[string]*dialGate)
	}
	if g.of[node] == nil {
		g.of[node] = &dialGate{busy: make(chan struct{}, 1)}
	}
	return g.of[node]
}

// ForgetRemoved drops the dial state of removed nodes.
func (p *Port) ForgetRemoved(removed func(id string) bool) {
	p.dials.mu.Lock()
	maps.DeleteFunc(p.dials.of, func(id string, _ *dialGate) bool { return removed(id) })
	p.dials.mu.Unlock()
}

// through calls dial once no other dial to the node is running, unless ctx ends first or the node
// is in backoff.
func (g *dialGates) through(ctx context.Context, node string, dial func() error) error {
	d := g.gate(node)
	select {
	case d.busy <- struct{}{}:
		defer func() { <-d.busy }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !d.called.Swap(false) && g.now().Before(d.next) {
		return errJustFailed
	}
	err := dial()
	if err == nil {
		d.pause, d.next = 0, time.Time{}
		return nil
	}
	d.pause = backoff.Next(d.pause, dialPauseMin, dialPauseMax)
	d.next = g.now().Add(d.pause)
	return err
}
