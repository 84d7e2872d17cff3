package connections

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

// withoutPortable removes the connections that the next owner can carry on. This node only forwards them, to a
// machine that the next owner reaches too, and the replies are not addressed to this node. The next owner has
// their entries from conntrackd, which would copy a deletion, or its conntrack picks them up.
func (s *Service) withoutPortable(conns []tcpconn.Conn) []tcpconn.Conn {
	if !slices.ContainsFunc(conns, tcpconn.Conn.Forwarded) {
		return conns
	}
	links := interfaces(s.cfg.Kernel.Links())
	own, private := links.own(), s.privateLinks(links)
	linkTo := make(map[netip.Addr]int)
	return tcpconn.Filter(conns, func(c tcpconn.Conn) bool {
		backend, _ := c.Backend()
		if !c.Forwarded() || own[backend.Remote.Addr()] {
			return true
		}
		server := backend.Local.Addr()
		if _, known := linkTo[server]; !known {
			linkTo[server] = tcpconn.LinkTo(server)
		}
		return private[linkTo[server]]
	})
}

// privateLinks returns the indexes of the links on which the nodes share no address, such as a bridge for containers.
func (s *Service) privateLinks(links interfaces) map[int]bool {
	shared := make(map[string]bool)
	for _, a := range s.addresses("") {
		shared[a.Link], shared[a.Carrier()] = true, true
	}
	for _, in := range s.cfg.File().Instances { // these include link-local gateways and "vrrp only"
		shared[in.Interface] = true
		for _, a := range in.Addresses {
			shared[a.Dev] = true
		}
	}
	private := make(map[int]bool)
	for _, l := range links {
		private[l.Index] = !shared[l.Name]
	}
	return private
}
