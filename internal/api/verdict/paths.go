package verdict

import (
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// This file finds signs that clients may be unserved while the cluster is healthy. All are guesses, and so warnings.

func paths(j *judge) {
	live := slices.DeleteFunc(slices.Clone(j.facts.Members), func(m Member) bool { return !m.Alive })
	findDifferentLANs(j, live)
	findDetours(j, live)
	for _, l := range j.facts.SplitVotes { // the layout that is bad at every site
		p := j.Add(CardLayout, "", "%s", l.Text)
		p.Interface, p.Fix = l.Interface, hint.Plain(l.Fix)
	}
	for _, n := range live {
		for _, loss := range n.Path.Losses {
			if other, member := j.facts.State.Nodes[loss.Node]; member {
				j.Add(packetLoss, n.Name, "the network between %s and %s loses about %d%% of the heartbeats, so clients may lose packets too", n.Name, other.Name, loss.Percent)
			}
		}
		if !n.AwaitsMasterHook && !n.HasVirtualRoutes {
			findMissingRoutes(j, n, live)
		}
	}
}

// findMissingRoutes compares a node with the others, because a network without a router needs no default route.
func findMissingRoutes(j *judge, n Member, live []Member) {
	for _, route := range n.Path.Routes {
		other := slices.IndexFunc(live, func(o Member) bool {
			return slices.Contains(o.Path.Routes, DefaultRoute{IPv6: route.IPv6})
		})
		if !route.Missing || other < 0 {
			continue
		}
		version := "4"
		if route.IPv6 {
			version = "6"
		}
		p := j.Add(noDefaultRoute, n.Name, "%s has no IPv%s default route, although %s has one, so its replies may not reach other subnets", n.Name, version, live[other].Name)
		p.Fix = hint.Say("restore the route on %s", n.Name).Run("to compare the nodes, run on both", "ip -"+version+" route show default")
	}
}

// findDetours reports a node that is not reached where it advertises. All other findings about paths assume that it is.
func findDetours(j *judge, live []Member) {
	for _, to := range live {
		for _, from := range live {
			detour, exists := from.Path.Detours[to.ID]
			if !exists || detour.At == to.Address { // the state may be newer than the report
				continue
			}
			p := j.Add(NotAtAdvertised, to.Name, "%s advertises %s, but %s reaches it only at %s, so a failover may fail",
				to.Name, to.Address, from.Name, display.Clean(detour.At))
			mayBeNAT := !detour.Former && !to.Path.Untranslated
			p.Fix = hint.Plain(detourFix(from, to, mayBeNAT))
			if mayBeNAT || len(j.facts.Members) > 2 { // a further voter can often bridge the loss of the detour
				p.Severity = api.Warning
			}
			break
		}
	}
}

// detourFix names the likeliest place of the fault. A node that has lost its own link has a detour to every healthy node.
func detourFix(from, to Member, mayBeNAT bool) string {
	for _, n := range []Member{to, from} {
		if link := n.Path.DownLink; link != "" {
			return fmt.Sprintf("%s is down on %s; check its cable and its switch port", display.Clean(link), n.Name)
		}
	}
	fix := fmt.Sprintf(`on %s, check that "advertise" names its address and the port of "listen", and that its firewall and that LAN let %s in; `+
		`a change of "listen" needs a restart`, to.Name, from.Name)
	if _, mutual := to.Path.Detours[from.ID]; mutual {
		fix = fmt.Sprintf(`check the LAN between them, because %s does not reach the address of %s either; `+
			`if that LAN works, check "advertise", "listen" and the firewall on both`, to.Name, from.Name)
	}
	if mayBeNAT {
		return "behind NAT that can be intended; otherwise, " + fix
	}
	return fix
}
