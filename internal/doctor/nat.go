package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/display"
)

// maxNATConflicts keeps a node's facts within maxTexts.
const maxNATConflicts = 16

// A natHit is a NAT rule that changes a packet, or would if the hits before it were removed.
type natHit struct {
	base, chain *ruleChain
	number      int
	translation
	certain bool
}

func (h natHit) where() string { return fmt.Sprintf("%s, rule %d", h.chain.where(), h.number) }

// translations returns the NAT rules that a packet meets, up to a rule that exempts it or that is harmless.
func (r ruleset) translations(p packet, harms func(translation) bool) (hits []natHit) {
	for _, c := range r {
		if c.Type == nftables.ChainTypeNAT && c.onPathOf(p) {
			w := natWalk{walk: walk{rules: r, packet: p}, base: c, harms: harms}
			w.follow(c, yes, 0)
			hits = append(hits, w.hits...)
		}
	}
	return hits
}

type natWalk struct {
	walk
	base  *ruleChain
	harms func(translation) bool
	hits  []natHit
}

// follow walks a chain, which the packet has reached or may have, and reports whether the walk has ended.
func (w *natWalk) follow(c *ruleChain, reached match, depth int) (ended bool) {
	for i, rule := range c.rules {
		conditions, t, translates := splitNAT(rule, w.packet.six())
		m, verdict := w.rule(c, conditions)
		switch m = max(m, reached); {
		case m == no, verdict == nil && !translates:
		case translates && w.harms(t):
			w.hits = append(w.hits, natHit{w.base, c, i + 1, t, m == yes && !w.uncertain})
		case !translates && (verdict.Kind == expr.VerdictJump || verdict.Kind == expr.VerdictGoto):
			if next := w.rules.sibling(c, verdict.Chain); next != nil && depth < maxJumps && w.follow(next, m, depth+1) {
				return true
			}
			if verdict.Kind == expr.VerdictGoto && m == yes {
				return false
			}
		case m == maybe, !translates && verdict.Kind == expr.VerdictQueue:
			w.uncertain = true
		default:
			return translates || verdict.Kind != expr.VerdictReturn
		}
	}
	return false
}

// natConflicts returns the NAT rules that break the traffic between the daemons, each once.
func (r ruleset) natConflicts(s Subject, interfaces []Interface) (found []Problem) {
	harms := func(t translation) bool {
		// A node that has not joined yet may not know the virtual addresses.
		foreign := len(s.VIPs) == 0 && t.first.IsValid() && holderOf(t.first, interfaces) < 0
		return !t.source || foreign || t.virtual(s.VIPs).IsValid()
	}
	named := map[string]bool{}
	for _, p := range daemonPackets(s, interfaces) {
		for _, h := range r.translations(p.orNeighbour(), harms) {
			// Most forwarding rules that cannot be followed are for other ports.
			if named[h.where()] || !h.certain && !h.source || len(found) == maxNATConflicts {
				continue
			}
			named[h.where()] = true
			h.certain = h.certain && slices.Contains(r.translations(p, harms), h)
			found = append(found, h.problem(s, p))
		}
	}
	return found
}

// holderOf returns the index of the interface that has an address, or -1.
func holderOf(addr netip.Addr, interfaces []Interface) int {
	return slices.IndexFunc(interfaces, func(i Interface) bool {
		return slices.ContainsFunc(i.Addresses, func(a netip.Prefix) bool { return a.Addr() == addr })
	})
}

// daemonPackets are the first packets between this node and each peer, or one whose address is not known.
func daemonPackets(s Subject, interfaces []Interface) (all []packet) {
	i := holderOf(s.Local.Addr(), interfaces)
	if i < 0 {
		return nil
	}
	link, peers := interfaces[i], slices.DeleteFunc(slices.Clone(s.Peers), func(p netip.AddrPort) bool { return p.Addr().Is6() != s.Local.Addr().Is6() })
	if len(peers) == 0 {
		peers = []netip.AddrPort{netip.AddrPortFrom(netip.Addr{}, s.Local.Port())}
	}
	for _, proto := range []byte{unix.IPPROTO_TCP, unix.IPPROTO_UDP} {
		for _, peer := range peers {
			all = append(all,
				packet{proto: proto, iface: link.Name, index: link.Index, src: s.Local.Addr(), dst: peer.Addr(), dport: peer.Port()},
				packet{proto: proto, iface: link.Name, index: link.Index, src: peer.Addr(), dst: s.Local.Addr(), dport: s.Local.Port(), in: true},
			)
		}
	}
	return all
}

// orNeighbour puts an unknown peer into this node's subnet.
func (p packet) orNeighbour() packet {
	p.src, p.dst = cmp.Or(p.src, p.dst), cmp.Or(p.dst, p.src)
	return p
}

func (h natHit) problem(s Subject, p packet) Problem {
	protocol, verb := "TCP", "changes"
	if p.proto == unix.IPPROTO_UDP {
		protocol = "UDP"
	}
	if !h.certain {
		verb = "may change"
	}
	seen := fmt.Sprintf("%s %s the destination of raftvip's %s packets to port %d, so they do not reach the daemon", h.where(), verb, protocol, p.dport)
	if h.source {
		seen = fmt.Sprintf("%s %s the source of raftvip's %s packets to %v, so replies do not reach this node",
			h.where(), verb, protocol, cmp.Or(h.virtual(s.VIPs), h.first))
	}
	return Problem{
		Interface: p.iface, Serious: h.certain && p.proto == unix.IPPROTO_TCP, // heartbeats fall back from UDP to TCP
		Seen: display.Clean("NAT: " + seen), Do: display.Clean("to exempt raftvip's port, " + h.exemption(p, s.saved)),
	}
}

// exemption says how to let the daemons' packets pass the base chain unchanged.
func (h natHit) exemption(p packet, saved savedRules) string {
	family, side, own := "ip", "s", p.src
	if p.six() {
		family = "ip6"
	}
	if p.in {
		side, own = "d", p.dst
	}
	if h.iptables {
		return saved.insertIptables(h.base, fmt.Sprintf("-%s %v --dport %d", side, own, p.dport))
	}
	return saved.insertNft(h.base, fmt.Sprintf("%s %saddr %v th dport %d", family, side, own, p.dport))
}
