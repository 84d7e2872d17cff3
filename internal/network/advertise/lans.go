package advertise

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
)

// This file compares the LAN that a node advertises with those of the members. Nodes that advertise on
// different LANs need both LANs for a hand-over.

// Beside returns the HOST:PORT that a joining node has on the LAN of the members, or "" if id.Chosen is as good.
// The host name that the operator gave may lead to another LAN. An address that the operator has set is never replaced.
func Beside(machine Host, id store.Identity, c *config.Config, members []state.NodeRecord, vips []netip.Addr) string {
	chosen := id.Chosen
	id.Chosen = ""
	var found []string
	for _, m := range neighbours(members, id.Name) {
		if source, routed := machine.SourceTowards(m.Address); !routed || isVIP(source, vips) {
			continue
		}
		// Each machine may have the same address behind a NAT of its own, as under Vagrant.
		if address, err := Address(machine, id, c, []string{m.Address}, vips); err == nil && address != m.Address {
			found = append(found, address)
		}
	}
	if len(found) == 0 || slices.Contains(found, chosen) {
		return ""
	}
	return found[0]
}

// neighbours returns the members whose LAN a node should use. A witness is often at another site, so it counts
// only if it is alone. A member with the node's own name is being replaced.
func neighbours(members []state.NodeRecord, self string) []state.NodeRecord {
	others := slices.DeleteFunc(slices.Clone(members), func(m state.NodeRecord) bool { return m.Name == self })
	if owners := slices.DeleteFunc(slices.Clone(others), func(m state.NodeRecord) bool { return m.Witness }); len(owners) > 0 {
		return owners
	}
	return others
}

// An OtherLAN is a member's LAN on which this node has an address, while it advertises one on another interface.
type OtherLAN struct {
	Member string     `json:"member"` // ID
	Own    netip.Addr `json:"own"`
	// Clients is set if the LAN has a virtual address.
	Clients bool `json:"clients,omitempty"`
}

// OtherLANs compares the HOST:PORT that a node advertises with those of the other members.
func OtherLANs(machine Host, advertised string, others []state.NodeRecord, vips []netip.Addr) ([]OtherLAN, error) {
	own, err := hostAddresses(machine)
	return addresses{own, vips}.otherLANs(advertised, others), err
}

// OtherLANs is the function of that name, for the addresses at the last check.
func (f *Follower) OtherLANs(others []state.NodeRecord) []OtherLAN {
	if here := f.listed.Load(); here != nil {
		return here.otherLANs(f.Node.Advertise(), others)
	}
	return nil
}

func (s addresses) otherLANs(advertised string, others []state.NodeRecord) (all []OtherLAN) {
	for _, m := range others {
		if own := s.unadvertised(advertised, m.Address); own.IsValid() {
			all = append(all, OtherLAN{Member: m.ID, Own: own.Addr(), Clients: slices.ContainsFunc(s.vips, own.Contains)})
		}
	}
	return all
}

// unadvertised returns this host's address on the LAN of a member's IP:PORT, if the advertised address is on
// another interface. Otherwise the result is not valid.
func (s addresses) unadvertised(advertised, member string) (found netip.Prefix) {
	own, isLocal := s.at(advertised)
	peer, err := netip.ParseAddrPort(member)
	if !isLocal || err != nil {
		return netip.Prefix{} // a host name or NAT hides the LAN
	}
	for _, h := range s.own {
		switch {
		case !h.prefix.Contains(peer.Addr().Unmap()):
		case h.link == own.link:
			return netip.Prefix{}
		case s.lasting(h) && !found.IsValid():
			found = h.prefix
		}
	}
	return found
}
