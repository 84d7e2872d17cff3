package server

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/machine"
)

// PlatformWarning names addresses of these instances that the network of the platform does not
// deliver to whoever announces them, and what to do, or is "". The file is the node's.
func PlatformWarning(p machine.Platform, file *config.Config, instances []state.Instance) string {
	if text := unheard(p, onlyByARP(file, instances)); text != "" {
		return text + "; " + p.Deliver()
	}
	return ""
}

func unheard(p machine.Platform, byARP []netip.Addr) string {
	if p == "" || len(byARP) == 0 {
		return ""
	}
	what, verb := byARP[0].String(), "is"
	if more := len(byARP) - 1; more > 0 {
		what, verb = fmt.Sprintf("%s and %d more", what, more), "are"
	}
	return fmt.Sprintf("%s %s announced by ARP alone, of which the network of %s takes no notice: clients do not reach the owner", what, verb, p)
}

// onlyByARP are the addresses that the file has announced by ARP and nothing else, though something
// else could: that is so of all but link-local ones.
func onlyByARP(file *config.Config, instances []state.Instance) (out []netip.Addr) {
	for _, in := range instances {
		for _, a := range in.Addresses {
			ip := a.Prefix.Addr()
			if !ip.IsLinkLocalUnicast() && !slices.ContainsFunc(file.Announcers(in.Name, ip, a.Dev), func(n config.Announcer) bool { return n.Kind != config.AnnounceARP }) {
				out = append(out, ip)
			}
		}
	}
	return out
}

// platformWarnings are about the network that this node is in.
func (srv *Server) platformWarnings() []string {
	if text := PlatformWarning(srv.Platform, srv.File(), srv.Node.Known().Instances); text != "" {
		return []string{text}
	}
	return nil
}

// platformTroubles are what a doctor is told of it.
func (srv *Server) platformTroubles() []doctor.Trouble {
	if text := unheard(srv.Platform, onlyByARP(srv.File(), srv.Node.Known().Instances)); text != "" {
		return []doctor.Trouble{{Serious: true, Seen: text, Do: srv.Platform.Deliver()}}
	}
	return nil
}
