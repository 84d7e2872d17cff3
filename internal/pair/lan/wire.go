package lan

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/ethernet"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/vip"
)

const (
	// maxFrames is how many frames are read from a socket at once.
	maxFrames = 1024
	// linger is how long a socket stays open after its last use.
	linger = 2 * time.Second
)

// A wire is the sockets of one goroutine.
type wire struct {
	cfg *Config
	// arrived, if not nil, is called when an advertisement is queued.
	arrived func()
	sockets map[socketKey]*socket
	// since is when the newest socket for advertisements was opened. Earlier ones were missed.
	since   time.Duration
	closing sync.WaitGroup
}

type socketKey struct {
	link string
	kind Kind
}

type socket struct {
	Socket
	link vip.Link
	used time.Duration
}

func newWire(c *Config, arrived func()) *wire {
	return &wire{cfg: c, arrived: arrived, sockets: map[socketKey]*socket{}}
}

// listen returns a socket, and opens it if necessary.
func (w *wire) listen(link string, kind Kind) (*socket, error) {
	key := socketKey{link, kind}
	l, err := w.cfg.link(link)
	if s := w.sockets[key]; s != nil && (err != nil || s.link.Index != l.Index) {
		w.drop(key)
	}
	if err != nil {
		return nil, err
	}
	if w.sockets[key] == nil {
		var arrived func()
		if kind >= Direct {
			arrived = w.arrived
		}
		s, err := w.cfg.Network.Listen(l, kind, arrived)
		if err != nil {
			return nil, fmt.Errorf("listen on %s: %w", link, err)
		}
		w.sockets[key] = &socket{Socket: s}
		if kind >= Direct {
			w.since = w.cfg.Now()
		}
	}
	s := w.sockets[key]
	s.link, s.used = l, w.cfg.Now()
	return s, nil
}

// drop closes a socket in the background, because that takes milliseconds.
func (w *wire) drop(key socketKey) {
	w.closing.Go(w.sockets[key].Close)
	delete(w.sockets, key)
}

// sweep closes the sockets that have lingered, and reports whether others were not used since now.
func (w *wire) sweep(now time.Duration) (lingering bool) {
	for key, s := range w.sockets {
		if now-s.used >= linger {
			w.drop(key)
		} else if s.used < now {
			lingering = true
		}
	}
	return lingering
}

func (w *wire) close() {
	for key := range w.sockets {
		w.drop(key)
	}
	w.closing.Wait()
}

// drain passes the queued frames of some kinds to each.
func (w *wire) drain(each func(socketKey, []byte), kinds ...Kind) {
	for key, s := range w.sockets {
		for n := 0; n < maxFrames && slices.Contains(kinds, key.kind); n++ {
			frame := s.Receive()
			if len(frame) < neighbor.EtherLen {
				break
			}
			each(key, frame)
		}
	}
}

// ask sends an ARP request or a solicitation. A solicitation is broadcast too, because a standby
// has not joined the multicast group of a virtual address.
func (w *wire) ask(link string, kind Kind, src, addr netip.Addr, to net.HardwareAddr) error {
	s, err := w.listen(link, kind)
	if err != nil {
		return err
	}
	frame, err := neighbor.Ask(s.link.MAC, src, addr)
	if err != nil {
		return err
	}
	if copy(frame, to) == 0 {
		copy(frame, ethernet.Broadcast)
	}
	if err := s.Send(frame); err != nil {
		return fmt.Errorf("ask for %s on %s: %w", addr, link, err)
	}
	return nil
}

// probe asks who has an address, without changing any neighbour cache.
func (w *wire) probe(t Target) error { return w.ask(t.Link, Tap, netip.Addr{}, t.Addr, nil) }

// A neighborFrame is an ARP or neighbour discovery frame that claims an address, or probes for it.
type neighborFrame struct {
	link  string
	addr  netip.Addr
	mac   string
	probe bool
	// own means that this machine may have sent the frame. Switches can reflect frames, and two
	// interfaces can be on one LAN. shared means that both nodes may have that MAC address.
	own, shared bool
	// unasked means that the frame is no answer to a probe. In IPv6 the two look alike.
	unasked bool
}

func (f neighborFrame) of(t Target) bool { return f.addr == t.Addr && f.link == t.Link }

// neighborFrames returns the claims and probes since the last call.
func (w *wire) neighborFrames() (out []neighborFrame) {
	links := w.cfg.Links()
	w.drain(func(key socketKey, frame []byte) {
		if m, ok := neighbor.Parse(frame); ok {
			own := slices.ContainsFunc(links, func(l vip.Link) bool { return bytes.Equal(l.MAC, m.MAC) })
			virtual := bytes.HasPrefix(m.MAC, []byte{0, 0, 0x5e, 0}) // RFC 9568 7.3
			out = append(out, neighborFrame{
				link: key.link, addr: m.Addr, mac: m.MAC.String(), probe: m.Probe,
				own:     own && !(virtual && isUnicast(frame)),
				shared:  own || virtual,
				unasked: m.Addr.Is4() && !isUnicast(frame),
			})
		}
	}, Tap)
	return out
}

func senderOf(frame []byte) net.HardwareAddr { return slices.Clone(frame[6:12]) }

func isUnicast(frame []byte) bool { return frame[0]&1 == 0 }

// packetsOf returns the socket for the advertisements in the family of an address.
func packetsOf(addr netip.Addr) Kind {
	if addr.Is4() {
		return IPv4
	}
	return IPv6
}

// askGateway asks the gateway for its hardware address, by broadcast if to is nil.
func (w *wire) askGateway(g Gateway, to net.HardwareAddr) error {
	kind := ND
	if g.Addr.Is4() {
		kind = ARP
	}
	src, err := w.cfg.sourceFor(g)
	if err != nil {
		return err
	}
	return w.ask(g.Link, kind, src, g.Addr, to)
}

// gatewayAnswer returns the hardware address in an answer since the last call, or nil.
func (w *wire) gatewayAnswer(g Gateway) (mac net.HardwareAddr) {
	w.drain(func(key socketKey, frame []byte) {
		m, ok := neighbor.Parse(frame)
		fromGateway := ok && key.link == g.Link && m.Addr == g.Addr
		if !fromGateway || m.Probe {
			return
		}
		// The gateway's own broadcasts do not show that it hears this node.
		if isUnicast(frame) {
			mac = slices.Clone(m.MAC)
		}
	}, ARP, ND)
	return mac
}

// broadcast sends an advertisement on a link.
func (w *wire) broadcast(link string, payload []byte) error {
	s, err := w.listen(link, Direct)
	if err != nil {
		return err
	}
	return s.Send(etherFrame(ethernet.Broadcast, s.link.MAC, advertEtherType, payload))
}

// route sends an advertisement to the peer through the gateway, if that is possible.
func (w *wire) route(g Gateway, peer netip.Addr, payload []byte) error {
	src := w.cfg.routedAddr(g)
	if g.mac == nil || !src.IsValid() {
		return nil
	}
	s, err := w.listen(g.Link, packetsOf(g.Addr))
	if err != nil || peer.BitLen() != src.BitLen() {
		return err
	}
	return s.Send(routedFrame(g.mac, s.link.MAC, src, peer, payload))
}
