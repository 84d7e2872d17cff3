package group

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/internal/transport/beat"
)

// A simConn carries beats on a simNet: they may be lost, come late, twice, or in another
// order, as on a network without TCP.
type simConn struct {
	from, to *simProc
	in       chan []byte
	closed   chan struct{}
	once     sync.Once
}

var errConnClosed = errors.New("simulated network: the connection is closed")

// Send implements beat.Conn.
func (c *simConn) Send(b []byte) error {
	select {
	case <-c.closed:
		return errConnClosed
	default:
	}
	b = bytes.Clone(b)
	n := c.from.host.net
	n.mu.Lock()
	times := 1
	if n.rng.Float64() < 0.02 {
		times = 2
	}
	n.mu.Unlock()
	for range times {
		go c.exchange(b)
	}
	return nil
}

func (c *simConn) exchange(b []byte) {
	n := c.from.host.net
	if !n.carry(c.from, c.to) {
		return
	}
	var r beat.Replier
	reply, err := r.Reply(b, func(l beat.GroupTerm) beat.Result {
		seat := c.to.seat(l.Group)
		if seat == nil {
			return beat.Result{Verdict: beat.Failed, Why: "no such group here"}
		}
		return seat.group.HandleHeartbeat(c.from.sender(), c.from.address, l.Term)
	})
	if err != nil || !n.carry(c.to, c.from) {
		return
	}
	select {
	case c.in <- reply:
	case <-c.closed:
	}
}

// Receive implements beat.Conn.
func (c *simConn) Receive() ([]byte, error) {
	select {
	case b := <-c.in:
		return b, nil
	case <-c.closed:
		return nil, errConnClosed
	}
}

// Close implements beat.Conn.
func (c *simConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

// breakConns ends the connections for beats of a host.
func (n *simNet) breakConns(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = slices.DeleteFunc(n.conns, func(c *simConn) bool {
		if c.from.host.name != host && c.to.host.name != host {
			return false
		}
		c.Close()
		return true
	})
}

// beatsOf makes what sends a process's heartbeats.
func (h *simHost) beatsOf(p *simProc, log *slog.Logger) Beats {
	p.beats = beat.NewSender(beat.Options{
		Now: h.now, Log: log, Sleep: HeartbeatSleep,
		Dial: func(ctx context.Context, _, address string) (beat.Conn, error) {
			v, err := h.net.call(ctx, p, address, func(to *simProc) (any, error) {
				if to.group == nil {
					return nil, beat.ErrClosed
				}
				return to, nil
			})
			if err != nil {
				return nil, err
			}
			c := &simConn{from: p, to: v.(*simProc), in: make(chan []byte), closed: make(chan struct{})}
			h.net.mu.Lock()
			h.net.conns = append(h.net.conns, c)
			h.net.mu.Unlock()
			if name := c.to.host.name; name[len(name)-1]%2 == 0 {
				return c, nil // every other host blocks UDP
			}
			return beat.WithDatagrams(c, &simConn{from: p, to: c.to, in: make(chan []byte), closed: make(chan struct{})}), nil
		},
	})
	return p.beats
}
