package status

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/server/view"
)

// portsOf returns the ports of a node, by ID, as the other nodes see them. reports are narrowed to the group.
func (rep *Reporter) portsOf(id string, owns bool, group *state.State, reports map[string]health.Seen) []api.Port {
	if len(reports[id].Ports) == 0 {
		return nil
	}
	var knocks []health.NamedKnock
	untested := "no other node can knock on it now"
	if !owns {
		untested = "no owner can knock on it at the standby's own address"
	}
	for _, from := range rep.Node.LastKnownState().SortedNodes() {
		h := reports[from.ID]
		if h.NoKnock {
			untested = "knocks are off on " + from.Name
		}
		for _, k := range h.Knocks {
			ip, _ := netip.ParseAddr(k.Host) // a name is no virtual address
			_, _, inGroup := group.AddressOf(ip)
			if current := !k.Virtual || owns && inGroup; k.Node == id && current && view.Alive(h) {
				k.Unanswered = k.Unanswered && openBetweenNodes(k.Port, reports)
				knocks = append(knocks, health.NamedKnock{Knock: k, From: from.Name})
			}
		}
	}
	return health.JudgePorts(reports[id].Ports, knocks, untested)
}

// openBetweenNodes reports whether a port answers at some node's own address. Otherwise the site may open it only to clients.
func openBetweenNodes(port uint16, reports map[string]health.Seen) bool {
	for _, h := range reports {
		if view.Alive(h) && slices.ContainsFunc(h.Knocks, func(k health.Knock) bool { return k.Port == port && !k.Virtual && k.State == api.PortOpen }) {
			return true
		}
	}
	return false
}

// portsIn returns the ports of a node in all groups, each once and in its worst state.
func portsIn(groups []api.Group, node string) (all []api.Port) {
	for _, g := range groups {
		if i := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Name == node }); i >= 0 {
			all = append(all, g.Nodes[i].Ports...)
		}
	}
	order := []api.PortState{api.PortClosed, api.PortOpen, api.PortUnverified}
	slices.SortStableFunc(all, func(a, b api.Port) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), slices.Index(order, a.State)-slices.Index(order, b.State))
	})
	return slices.CompactFunc(all, func(a, b api.Port) bool { return a.Number == b.Number })
}
