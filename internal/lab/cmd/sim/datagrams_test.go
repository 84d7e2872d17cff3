//go:build sim

package main

import (
	"bytes"
	"net"
	"slices"
	"time"
)

// A weather says how many percent of the datagrams are lost, repeated and late. A late one is
// overtaken by those after it, and may outlast a lease.
type weather struct{ lost, repeated, late int }

// fairWeather prevails without a fault, so that every other fault meets some bad datagrams.
var fairWeather = weather{lost: 2, repeated: 2, late: 2}

// A datagramSocket belongs to one end of a connection. Unlike a segment, a datagram is lost in a cut.
type datagramSocket struct {
	*conn
	inbox chan []byte
	shut  bool
}

// DatagramSocket is what cluster/port asks of a simulated connection.
func (c *conn) DatagramSocket() net.Conn {
	c.datagrams = &datagramSocket{conn: c, inbox: make(chan []byte, 256)}
	return c.datagrams
}

func (s *datagramSocket) Write(b []byte) (int, error) {
	if s.shut || s.closed {
		return 0, net.ErrClosed
	}
	n, now := s.net, fairWeather
	if bad, ok := n.weather[s.out]; ok {
		now = bad
	}
	happens := func(percent int) bool { return n.r.IntN(100) < percent }
	b = bytes.Clone(b)
	for again := n.passesDatagrams(s.out) && !happens(now.lost); again; again = happens(now.repeated) {
		delay := n.latency(s.out)
		if happens(now.late) {
			delay += time.Duration(n.r.Int64N(int64(2 * heartbeat >> n.r.IntN(6))))
		}
		time.AfterFunc(delay, func() { s.deliver(b) })
	}
	return len(b), nil
}

func (s *datagramSocket) deliver(b []byte) {
	if to := s.peer.datagrams; to != nil && !to.shut && !to.closed && s.net.passesDatagrams(s.out) && len(to.inbox) < cap(to.inbox) {
		s.net.delivered++
		to.inbox <- b
	}
}

func (s *datagramSocket) Read(b []byte) (int, error) {
	if datagram := <-s.inbox; !s.shut {
		return copy(b, datagram), nil
	}
	return 0, net.ErrClosed
}

func (s *datagramSocket) Close() error {
	if !s.shut {
		s.shut = true
		close(s.inbox)
	}
	return nil
}

// badDatagrams returns a fault of the datagrams that a node sends, receives, or both.
func badDatagrams(bad weather) func(*world, *node) func() {
	return func(w *world, n *node) func() {
		out, in := w.directions(n)
		affected := [][]direction{out, in, slices.Concat(out, in)}[w.r.IntN(3)]
		for _, d := range affected {
			w.net.weather[d] = bad
		}
		return func() {
			for _, d := range affected {
				delete(w.net.weather, d)
			}
		}
	}
}

func (n *network) passesDatagrams(d direction) bool { return n.cuts[d] == n.streamCuts[d] }

// blockTCP leaves a node only its datagrams. It can then keep a lease, but cannot vote or take over.
func blockTCP(w *world, n *node) func() {
	all := slices.Concat(w.directions(n))
	heal := w.net.cut(all...)
	for _, d := range all {
		w.net.streamCuts[d]++
	}
	return func() { clear(w.net.streamCuts); heal() }
}
