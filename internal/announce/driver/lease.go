package driver

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// leases holds each group's lease as the daemon last reported it.
type leases struct {
	lapser Lapser // nil if the driver does not implement Lapser

	mu    sync.Mutex
	ended bool
	all   map[string]*lease
}

type lease struct {
	epoch uint64
	until time.Duration // as boottime.Now
	held  bool          // the end has not been reported yet
	end   *time.Timer
}

func newLeases(d Driver) *leases {
	l := &leases{all: make(map[string]*lease)}
	l.lapser, _ = d.(Lapser)
	return l
}

// set records a lease. It ignores a lease from an earlier epoch.
func (l *leases) set(group string, epoch uint64, until time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.all[group]
	if g == nil {
		g = &lease{}
		l.all[group] = g
		g.end = time.AfterFunc(time.Hour, func() { l.checkExpiry(group) })
	}
	if l.ended || epoch < g.epoch {
		return
	}
	g.epoch, g.until = epoch, until
	left := until - boottime.Now()
	g.held = g.held || left > 0
	g.end.Reset(max(left, 0))
}

// checkExpiry calls Lapsed if the group's lease has ended.
func (l *leases) checkExpiry(group string) {
	l.mu.Lock()
	g := l.all[group]
	left := g.until - boottime.Now()
	over := g.held && (left <= 0 || l.ended)
	switch {
	case over:
		g.held = false
	case g.held:
		g.end.Reset(left) // it was renewed, or the timer's clock had stood still
	}
	l.mu.Unlock()
	if over && l.lapser != nil {
		l.lapser.Lapsed(group)
	}
}

// end expires all leases.
func (l *leases) end() {
	l.mu.Lock()
	l.ended = true
	var groups []string
	for name, g := range l.all {
		g.end.Stop()
		groups = append(groups, name)
	}
	l.mu.Unlock()
	for _, name := range groups {
		l.checkExpiry(name)
	}
}

// A Permit tells how long this node may still change something for a group's addresses.
type Permit struct {
	leases *leases
	group  string
	epoch  uint64
}

func (l *leases) permit(group string, epoch uint64) Permit { return Permit{l, group, epoch} }

// Epoch returns the epoch of the request.
func (p Permit) Epoch() uint64 { return p.epoch }

// Left returns the remaining lease time, or 0 if the lease or its epoch has ended.
func (p Permit) Left() time.Duration {
	if p.leases == nil {
		return 0
	}
	p.leases.mu.Lock()
	defer p.leases.mu.Unlock()
	g := p.leases.all[p.group]
	if g == nil || p.leases.ended || g.epoch != p.epoch {
		return 0
	}
	return max(g.until-boottime.Now(), 0)
}

// Check returns an error of class message.Expired unless more than margin of the lease is
// left.
func (p Permit) Check(margin time.Duration) error {
	if left := p.Left(); left <= margin {
		return &message.Error{Class: message.Expired, Text: fmt.Sprintf("only %s of the lease is left", left.Round(time.Millisecond))}
	}
	return nil
}

type permitKey struct{}

// PermitOf returns the permit in a request's context. The zero value permits nothing.
func PermitOf(ctx context.Context) Permit {
	p, _ := ctx.Value(permitKey{}).(Permit)
	return p
}
