package server

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
)

// PlatformWarning warns of addresses that this node's file announces only by ARP on a cloud
// platform that ignores ARP. It returns "" if there are none.
func PlatformWarning(p machine.Platform, file *config.Config, instances []state.Instance) string {
	var found verdict.List
	if findIgnoredARP(&found, "", p, onlyByARP(file, instances)); len(found) > 0 {
		return found[0].String()
	}
	return ""
}

// findIgnoredARP adds one problem for all of the addresses, unless the platform honours ARP.
func findIgnoredARP(found *verdict.List, node string, p machine.Platform, byARP []netip.Addr) {
	if p == "" || len(byARP) == 0 {
		return
	}
	which, verb := byARP[0].String(), "is"
	if more := len(byARP) - 1; more > 0 {
		which, verb = fmt.Sprintf("%s and %d more", which, more), "are"
	}
	found.Add(verdict.ARPIgnored, node, "%s %s announced only by ARP, which the %s network ignores: clients cannot reach the owner", which, verb, p).Fix = p.Deliver()
}

// onlyByARP returns the addresses that the file announces only by ARP. It omits link-local
// addresses, for which there is no other way.
func onlyByARP(file *config.Config, instances []state.Instance) (out []netip.Addr) {
	index := file.Index()
	for _, in := range instances {
		for _, a := range in.Addresses {
			ip := a.Prefix.Addr()
			if !ip.IsLinkLocalUnicast() && !slices.ContainsFunc(index.Announcers(in.Name, ip, a.Dev), func(n config.Announcer) bool { return n.Kind != config.AnnounceARP }) {
				out = append(out, ip)
			}
		}
	}
	return out
}
