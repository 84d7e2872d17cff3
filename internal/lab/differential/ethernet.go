package differential

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ethernet"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/viptest"
	"github.com/raftvip/raftvip/vrrpcompat"
)

const (
	// hop is the time from one host to another.
	hop = 300 * time.Microsecond
	// A slow gateway answers after slowGateway, and one with a rate limit once in limitedGateway,
	// with bursts as nftables allows by default.
	slowGateway, limitedGateway, limitedBurst = 40 * time.Millisecond, 200 * time.Millisecond, 5
	// lossPercent is the share of frames and datagrams that a lossy LAN drops.
	lossPercent = 5
)

// A wiring is the daemons' copy of the Ethernet.
type wiring struct {
	*world
	// refilledAt is when the bucket of the gateway's rate limit will be full again.
	refilledAt time.Time
}

func nodeOf(m *daemontest.Machine) int { return int(m.MAC[5]) - 1 }

// Boot implements daemontest.Wiring.
func (w *wiring) Boot(m *daemontest.Machine, host *viptest.Host) {
	node := nodeOf(m)
	for link := range w.subnets {
		if link > 0 {
			host.AddLink(linkNames[link])
		}
		host.ChangeLink(linkNames[link], func(l *vip.Link) { l.MAC = macOf(link, node+1) })
	}
	w.mu.Lock()
	now := w.conditions
	w.mu.Unlock()
	now.setLinks(node, host, nil)
}

// setLinks tells a kernel of its carriers and its own addresses, where they differ from before.
func (c *conditions) setLinks(node int, host *viptest.Host, before *conditions) {
	for link := range c.subnets {
		name, own, gone := linkNames[link], c.prefix(link, node+1), c.nodes[node].ports[link].noAddress
		if before == nil || before.carrier(node, link) != c.carrier(node, link) {
			host.ChangeLink(name, func(l *vip.Link) { l.Running = c.carrier(node, link) })
		}
		if _, has := host.Address(name, own); has && gone {
			host.Unconfigure(name, own)
		} else if !has && !gone {
			host.Configure(name, own)
		}
	}
}

// DefaultGateway implements daemontest.Wiring.
func (w *wiring) DefaultGateway(m *daemontest.Machine, link string) netip.Addr {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.noGateway || linkOf(link) != 0 || w.nodes[nodeOf(m)].ports[0].noAddress {
		return netip.Addr{}
	}
	return w.addr(0, gatewayHost)
}

// Answers implements daemontest.Wiring.
func (w *wiring) Answers(m *daemontest.Machine, addr netip.Addr, yes bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	node := nodeOf(m)
	w.recordOwner(m.Name, addr, yes)
	a := w.judge.addresses[addr]
	switch was := a.answers[node]; {
	case yes && !was:
		a.lastOwner, a.ownedAt[node] = node, time.Now()
	case was && !yes: // of two that have overlapped, the one that ends later counts
		a.lastOwner, a.lastHeld = node, time.Since(a.ownedAt[node])
	}
	a.answers[node] = yes
	w.judge.observe()
}

// Announce implements daemontest.Wiring.
func (w *wiring) Announce(m *daemontest.Machine, link string, addr netip.Addr) {
	w.Send(m, link, w.claim(macOf(linkOf(link), nodeOf(m)+1), addr, nil))
}

// claim returns an announcement, or the answer to a host. Its receivers tell them apart by the Ethernet address.
func (w *wiring) claim(from net.HardwareAddr, addr netip.Addr, to net.HardwareAddr) []byte {
	frame, err := neighbor.GratuitousARP(from, addr)
	if addr.Is6() {
		frame, err = neighbor.UnsolicitedNA(from, addr, false)
	}
	if err != nil {
		w.t.Error(err)
	}
	copy(frame, to)
	return frame
}

// Send implements daemontest.Wiring.
func (w *wiring) Send(m *daemontest.Machine, name string, frame []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	from, link, f := nodeOf(m), linkOf(name), dissect(frame)
	w.recordFrame(m.Name, name, f, frame)
	if tracing && f.asked.IsValid() {
		w.daemons.Say("%s asks for %v", m.Name, f.asked)
	} else if tracing && f.neighbor {
		w.daemons.Say("%s announces", m.Name)
	}
	if f.etherType == ethernet.EtherTypeARP && w.carrier(from, link) {
		w.judge.countARP(from)
	}
	if f.routedTo == w.addr(0, from+1) {
		w.judge.find(Alarming, time.Now(), "%s sends the gateway a packet whose source is its destination", m.Name)
	}
	if probes := f.anonymous || f.answerTo == nil; probes && w.judge.addresses[f.asked] == nil {
		w.judge.find(Alarming, time.Now(), "%s probes for %v, which is another machine's address", m.Name, f.asked)
	}
	if !w.sends(from, link) || w.switchDrops(f) || w.portSecurityDrops(f) {
		return
	}
	answer := func(delay time.Duration, mac net.HardwareAddr) {
		w.deliver(hop+delay, from, link, w.claim(mac, f.asked, f.answerTo))
	}
	for to := range w.machines {
		addressed := to != from && f.broadcast || bytes.HasPrefix(frame, macOf(link, to+1))
		if addressed && w.passes(from, to, link) && w.deliver(hop, to, link, frame) {
			// A kernel answers even without a daemon.
			if a := w.judge.addresses[f.asked]; a != nil && a.answers[to] && w.passes(to, from, link) {
				answer(hop, macOf(link, to+1))
			}
		}
	}
	if link == 0 && f.broadcast && w.stranger && f.asked == w.addr(0, firstVirtual) {
		answer(hop, macOf(0, strangerHost))
	}
	if link == 0 && !w.noGateway && !w.gateway.off && (f.broadcast || bytes.HasPrefix(frame, w.gatewayMAC())) {
		w.atGateway(f, frame, answer)
	}
}

func (c *conditions) switchDrops(f fields) bool {
	return !f.neighbor && (c.advertsDropped || c.onlyVRRP && !f.vrrp)
}

func (l *layout) portSecurityDrops(f fields) bool {
	knownType := f.neighbor || f.routedTo.IsValid()
	return l.securesARP && f.anonymous || l.securesTypes && !knownType
}

func (c *conditions) gatewayMAC() net.HardwareAddr {
	if c.gateway.newMAC {
		return macOf(maxLinks, gatewayHost)
	}
	return macOf(0, gatewayHost)
}

// atGateway answers or forwards a frame. Only answers pass the gateway's processor, which may be slow.
func (w *wiring) atGateway(f fields, frame []byte, answer func(time.Duration, net.HardwareAddr)) {
	if f.asked == w.addr(0, gatewayHost) || w.gateway.proxies && f.asked.IsValid() {
		if w.gateway.limited && !w.withinLimit() {
			return
		}
		if w.gateway.slow {
			answer(slowGateway, w.gatewayMAC())
		} else {
			answer(hop, w.gatewayMAC())
		}
	}
	for to := range w.machines {
		if w.forwards() && !f.broadcast && f.routedTo == w.addr(0, to+1) {
			w.deliver(2*hop, to, 0, slices.Concat(macOf(0, to+1), w.gatewayMAC(), frame[12:]))
		}
	}
}

func (w *wiring) withinLimit() bool {
	debt := max(time.Until(w.refilledAt), 0) + limitedGateway
	if debt > limitedBurst*limitedGateway {
		return false
	}
	w.refilledAt = time.Now().Add(debt)
	return true
}

// deliver reports whether a frame is on its way to a node.
func (w *wiring) deliver(delay time.Duration, to, link int, frame []byte) bool {
	if !w.receives(to, link) || w.loses() {
		return false
	}
	m := w.machines[to]
	time.AfterFunc(delay, func() { m.Deliver(linkNames[link], frame) })
	return true
}

func (w *world) loses() bool { return w.lossy && w.random.IntN(100) < lossPercent }

// fields are what a network reads of a frame.
type fields struct {
	etherType ethernet.EtherType
	// neighbor is set for ARP and neighbour discovery.
	broadcast, neighbor bool
	// anonymous is set for ARP from 0.0.0.0.
	anonymous bool
	// vrrp is set for a packet with the protocol number of VRRP.
	vrrp bool
	// asked is the target of a request. Its answer goes to answerTo, or to all if that is nil.
	asked    netip.Addr
	answerTo net.HardwareAddr
	routedTo netip.Addr
}

func dissect(frame []byte) fields {
	const solicitation = 135
	f := fields{etherType: ethernet.EtherType(binary.BigEndian.Uint16(frame[12:])), broadcast: frame[0]&1 != 0, answerTo: frame[6:12]}
	switch p := frame[neighbor.EtherLen:]; {
	case f.etherType == ethernet.EtherTypeARP:
		f.anonymous = [4]byte(p[14:]) == [4]byte{}
		if f.neighbor = true; !bytes.Equal(p[14:18], p[24:28]) {
			f.asked = netip.AddrFrom4([4]byte(p[24:]))
		}
	case f.etherType == ethernet.EtherTypeIPv4:
		f.routedTo, f.vrrp = netip.AddrFrom4([4]byte(p[16:])), p[9] == vrrpcompat.Protocol
	case f.etherType == ethernet.EtherTypeIPv6 && p[6] == neighbor.ProtoICMPv6:
		if f.neighbor = true; p[40] == solicitation {
			f.asked = netip.AddrFrom16([16]byte(p[48:]))
		}
		if netip.AddrFrom16([16]byte(p[8:])).IsUnspecified() {
			f.answerTo = nil
		}
	case f.etherType == ethernet.EtherTypeIPv6:
		f.routedTo, f.vrrp = netip.AddrFrom16([16]byte(p[24:])), p[6] == vrrpcompat.Protocol
	}
	return f
}
