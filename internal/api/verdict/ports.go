package verdict

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
)

// unevenPorts finds a port that one node opens and another does not. One that all nodes close to each other is no sign of a mistake.
func unevenPorts(j *judge) {
	for _, n := range j.Nodes {
		for _, port := range n.Ports {
			open := OpenOnlyOn(j.Nodes, port)
			if open == "" {
				continue
			}
			where, when := n.Name, "after a move"
			if n.Owner {
				where, when = "the owner "+n.Name, "now"
			}
			p := j.Add(portUnanswered, n.Name, "port %d answers on %s, but has never answered on %s, so clients may be unserved %s", port.Number, open, where, when)
			p.Fix = hint.Say("open it in the firewall of %s", n.Name).Run("if it is closed to "+port.From+" on purpose, run", acceptClosed(port))
		}
	}
}

// OpenOnlyOn names a node that opens a port which has never answered on its own node, or returns "".
func OpenOnlyOn(nodes []api.Node, port api.Port) string {
	for _, n := range nodes {
		if port.Unanswered && slices.ContainsFunc(n.Ports, func(p api.Port) bool { return p.Number == port.Number && p.State == api.PortOpen }) {
			return n.Name
		}
	}
	return ""
}

// BehindTheAddress reports whether a problem can leave clients unserved on a node that answers for the address.
func BehindTheAddress(p api.Problem) bool {
	return slices.Contains([]*Kind{
		ownerServiceDown, serviceDown, ownerPortClosed, portClosed, ownerPortTranslated, portTranslated, portUnanswered, noDefaultRoute,
	}, kinds[p.Code])
}

func acceptClosed(port api.Port) string {
	return fmt.Sprint("raftvip service accept-closed ", port.Number)
}
