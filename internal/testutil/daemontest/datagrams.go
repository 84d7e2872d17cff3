package daemontest

import (
	"bytes"
	"net"
	"time"
)

// A Weather says how many percent of the datagrams are lost, repeated and late. A late one is
// overtaken by those after it, and may outlast a lease.
type Weather struct {
	Lost, Repeated, Late int
	// LostSegments is the percentage of lost TCP packets. It must be below 100.
	LostSegments int
}

// weatherOf returns the weather of a direction. mu is held.
func (n *Network) weatherOf(d Direction) Weather {
	if w, ok := n.weather[d]; ok {
		return w
	}
	return n.usual
}

// losesSegment draws the fate of one TCP packet. mu is held.
func (n *Network) losesSegment(d Direction) bool {
	percent := n.weatherOf(d).LostSegments
	return percent > 0 && n.random.IntN(100) < percent
}

// SetUsualWeather sets the weather of all directions that have none of their own.
func (n *Network) SetUsualWeather(w Weather) { n.change(func() { n.usual = w }) }

// SetWeather sets the weather of these directions.
func (n *Network) SetWeather(w Weather, all ...Direction) (heal func()) {
	n.change(func() {
		for _, d := range all {
			n.weather[d] = w
		}
	})
	return func() {
		n.change(func() {
			for _, d := range all {
				delete(n.weather, d)
			}
		})
	}
}

func (n *Network) passesDatagrams(d Direction) bool { return n.cuts[d] == n.streamCuts[d] }

// A datagramSocket belongs to one end of a connection. Unlike a segment, a datagram is lost in a cut.
type datagramSocket struct {
	*conn
	inbox chan []byte
	shut  bool
}

// DatagramSocket is what internal/transport/port asks of a simulated connection.
func (c *conn) DatagramSocket() net.Conn {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.datagrams = &datagramSocket{conn: c, inbox: make(chan []byte, 256)}
	return c.datagrams
}

func (s *datagramSocket) Write(b []byte) (int, error) {
	n := s.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if s.shut || s.closed {
		return 0, net.ErrClosed
	}
	now := n.weatherOf(s.out)
	happens := func(percent int) bool { return n.random.IntN(100) < percent }
	b = bytes.Clone(b)
	for again := n.passesDatagrams(s.out) && !happens(now.Lost); again; again = happens(now.Repeated) {
		delay := n.latency(s.out)
		if happens(now.Late) {
			delay += time.Duration(n.random.Int64N(int64(2 * Heartbeat >> n.random.IntN(6))))
		}
		time.AfterFunc(delay, func() { s.deliver(b) })
	}
	return len(b), nil
}

func (s *datagramSocket) deliver(b []byte) {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	to := s.peer.datagrams
	isOpen := to != nil && !to.shut && !to.closed
	if isOpen && s.net.callCuts[s.call] <= 0 && s.net.passesDatagrams(s.out) && len(to.inbox) < cap(to.inbox) {
		s.net.traffic.Datagrams++
		to.inbox <- b
	}
}

func (s *datagramSocket) Read(b []byte) (int, error) {
	datagram := <-s.inbox
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	if s.shut {
		return 0, net.ErrClosed
	}
	return copy(b, datagram), nil
}

func (s *datagramSocket) Close() error {
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	if !s.shut {
		s.shut = true
		close(s.inbox)
	}
	return nil
}
