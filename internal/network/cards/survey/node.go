package survey

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vip"
)

// A Node is what a survey needs to know of the daemon.
type Node struct {
	ID      string
	Cluster *state.State
	File    *config.Config
	Links   []vip.Link
	Placed  []Placed
	// Detour is that of cluster.Node. A member may advertise an address whose port is closed.
	Detour func(nodeID string) string
}

// A Placed is a virtual address, with the interface that carries it.
type Placed struct {
	Addr netip.Addr
	Link string
}

func isPair(s *state.State) bool {
	return len(s.Nodes) == 2 && !slices.ContainsFunc(s.SortedNodes(), func(n state.NodeRecord) bool { return n.Witness })
}

// hasTwoAddressedLinks spares a machine with one interface all lookups.
func hasTwoAddressedLinks(links []vip.Link) bool {
	addressed := func(l vip.Link) bool { return ownAddress(l, nil).IsValid() }
	first := slices.IndexFunc(links, addressed)
	return first >= 0 && slices.ContainsFunc(links[first+1:], addressed)
}

// ownAddress returns an address of a link that the node could advertise, or zero.
func ownAddress(link vip.Link, virtual map[netip.Addr]bool) netip.Addr {
	for _, a := range link.Addresses {
		if addr := a.Prefix.Addr(); addr.IsGlobalUnicast() && !virtual[addr] {
			return addr
		}
	}
	return netip.Addr{}
}

// clientLinks returns the interfaces of the virtual addresses.
func clientLinks(n Node) (links []vip.Link) {
	used := make(map[string]bool)
	for _, p := range n.Placed {
		used[p.Link] = true
	}
	for _, l := range n.Links {
		if used[l.Name] {
			links = append(links, l)
		}
	}
	return links
}

// checksOf returns Ranks and Bars of a cards.Layout. Only a URL or a script can depend on a backend.
func checksOf(n Node) (ranks, bars bool) {
	ranks, bars = n.Cluster.Settings.Check != "", n.Cluster.Settings.Require != ""
	for _, in := range n.File.Instances {
		for _, script := range in.TrackScripts {
			ranks, bars = ranks || script.Weight != 0, bars || script.Weight == 0
		}
	}
	return ranks, bars
}

// guestLinks begin the names of the interfaces with which Docker, Podman, Kubernetes and libvirt connect their guests.
var guestLinks = []string{"docker", "podman", "cni", "flannel", "cali", "cilium", "virbr"}

// hostsGuests reports whether the machine has another reason to forward packets than being a router.
func hostsGuests(links []vip.Link) bool {
	return slices.ContainsFunc(links, func(l vip.Link) bool {
		return slices.ContainsFunc(guestLinks, func(prefix string) bool { return strings.HasPrefix(l.Name, prefix) })
	})
}

// DownLink names the interface with an advertised HOST:PORT if that interface is down, or returns "". It resolves no name.
func DownLink(links []vip.Link, advertised string) string {
	own, err := netip.ParseAddrPort(advertised)
	if err != nil {
		return ""
	}
	isOwn := func(a vip.KernelAddress) bool { return a.Prefix.Addr() == own.Addr() }
	for _, l := range links {
		if !l.Running && slices.ContainsFunc(l.Addresses, isOwn) {
			return l.Name
		}
	}
	return ""
}
