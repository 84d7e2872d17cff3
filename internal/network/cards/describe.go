package cards

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
)

const manual = " (docs/cards.md)"

// A NodeRisks is the risks that a node has reported.
type NodeRisks struct {
	Name string
	// Address is the HOST:PORT that the node advertises now.
	Address string
	Risks   []Risk
}

// A Finding is a risk of one or more nodes, in words.
type Finding struct {
	Kind Kind
	// Interface is the one whose failure would cost the service.
	Interface string
	Text, Fix string
}

// shared is a risk that several nodes have, each with an address of its own.
type shared struct {
	Risk
	nodes, addresses []string
}

// Describe returns one finding for the nodes that have the same risk. It omits the kinds of newer versions.
func Describe(nodes ...NodeRisks) (found []Finding) {
	var all []shared
	for _, n := range nodes {
		for _, r := range n.Risks {
			own := r.Advertise
			r.Advertise = netip.Addr{}
			at := slices.IndexFunc(all, func(s shared) bool { return s.Risk == r })
			if at < 0 {
				at, all = len(all), append(all, shared{Risk: r})
			}
			all[at].nodes = append(all[at].nodes, n.Name)
			if own.IsValid() {
				all[at].addresses = append(all[at].addresses, fmt.Sprintf("%q on %s", config.AdvertiseLine(n.Address, own), n.Name))
			}
		}
	}
	for _, s := range all {
		if f, known := s.describe(); known {
			found = append(found, f)
		}
	}
	return found
}

func (s shared) describe() (_ Finding, known bool) {
	nodes := strings.Join(s.nodes, " or ")
	clients, other, voter := display.Clean(s.Clients), display.Clean(s.Other), display.Clean(s.Voter)
	f := Finding{Kind: s.Kind, Interface: clients, Fix: s.moveHeartbeats(clients)}
	if voter != "" {
		f.Fix = fmt.Sprintf("only if the nodes can also reach %s over %s, route it there; then %s", voter, clients, f.Fix)
	}
	switch s.Kind {
	case SplitVotes:
		f.Text = fmt.Sprintf("a fault of the cabling or switch behind %s on %s can stop the service: the owner would lose its clients and its peer, "+
			"but keep the vote of %s over %s", clients, nodes, voter, other)
		// Heartbeats that joined the voter would make the switch behind that card fatal.
		f.Fix = fmt.Sprintf("give %s an address that the nodes reach over %s, after opening its port there", voter, clients)
		if voter == RegisterName {
			f.Fix = fmt.Sprintf("route to the register over %s, or set one that the nodes reach there", clients)
		}
	case Backends:
		f.Interface = other
		f.Text = fmt.Sprintf("if the backends are behind %s, a fault of that link on %s stops the service: the owner's check would fail, "+
			"but a hand-over needs %[1]s too", other, nodes)
		f.Fix = fmt.Sprintf("do nothing if no check depends on %s; otherwise %s", other, f.Fix)
	case Unwatched:
		f.Text = fmt.Sprintf("a dead switch port of %s on %s would stop the service unnoticed: the heartbeats use %s, and %[1]s has no gateway to test",
			clients, nodes, other)
	default:
		return Finding{}, false
	}
	f.Fix += manual
	return f, true
}

func (s shared) moveHeartbeats(to string) string {
	return fmt.Sprintf("on every node, open raftvip's port on %s, write its address there in the raft block (such as %s), "+
		`and run raftvip reload (with "listen", change that too, and restart instead)`, to, strings.Join(s.addresses, ", "))
}
