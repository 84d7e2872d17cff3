package verdict

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/config"
)

// findDifferentLANs reports two nodes that need both of their LANs. If the owner loses the LAN that it advertises,
// the other node still gets heartbeats, but cannot ask for a vote. A further voter can often bridge that.
func findDifferentLANs(j *judge, live []Member) {
	for i, a := range live {
		for _, b := range live[i+1:] {
			ofA, aIsOff := offLAN(a, b)
			ofB, bIsOff := offLAN(b, a)
			// Both nodes must agree, because a local bridge can have any subnet.
			if !aIsOff || !bIsOff || isDirectLink(a, b, live) {
				continue
			}
			mover, fix := adviseLAN(a, b, ofA, ofB)
			p := j.Add(differentLANs, mover, "%s (%s) and %s (%s) advertise addresses on different LANs, so a failover may fail while either LAN is down",
				a.Name, a.Address, b.Name, b.Address)
			p.Fix = hint.Plain(fix)
			if len(j.facts.Members) > 2 {
				p.Severity = api.Warning
			}
			return
		}
	}
}

// offLAN returns the address that n has on the LAN of other, and does not advertise. The state may be newer than the report.
func offLAN(n, other Member) (OtherLAN, bool) {
	lan, found := n.Path.OtherLANs[other.ID]
	advertised, _ := netip.ParseAddrPort(n.Address) // a host name equals no address
	return lan, found && lan.Own != advertised.Addr()
}

// isDirectLink reports whether a third node that can own lacks one of the two LANs. No single LAN may then join all nodes.
func isDirectLink(a, b Member, live []Member) bool {
	return slices.ContainsFunc(live, func(n Member) bool {
		_, besideA := offLAN(n, a)
		_, besideB := offLAN(n, b)
		isThird := n.ID != a.ID && n.ID != b.ID && !n.Witness
		return isThird && !besideA && !besideB
	})
}

// adviseLAN returns the node that should advertise another address, and the hint. It prefers the clients' LAN, because
// all votes behind another switch would make that switch fatal.
func adviseLAN(a, b Member, ofA, ofB OtherLAN) (mover, fix string) {
	if ofA.Clients == ofB.Clients {
		return b.Name, fmt.Sprintf(`choose one LAN, that of the clients if it is among them, or else that of a witness or register: write either %q in the raft block of %s, `+
			`or %q in that of %s, and reload that node; %s`, config.AdvertiseLine(a.Address, ofA.Own), a.Name, config.AdvertiseLine(b.Address, ofB.Own), b.Name, config.ListenAdvice)
	}
	if ofA.Clients {
		b, ofB = a, ofA
	}
	first := ""
	if b.Path.ThirdVoteElsewhere { // the peer must not move without it, or the votes would be split
		first = "move the witness or register there first (docs/cards.md); then "
	}
	return b.Name, fmt.Sprintf(`use the clients' LAN: %sallow raftvip's port on it, write %q in the raft block of %s, and reload that node; %s`,
		first, config.AdvertiseLine(b.Address, ofB.Own), b.Name, config.ListenAdvice)
}
