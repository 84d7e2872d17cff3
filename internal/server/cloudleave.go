package server

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// awaitDeliveryElsewhere waits for the provider before this node leaves. It returns the addresses on lo that may still arrive here.
func (srv *Server) awaitDeliveryElsewhere(ctx context.Context) []netip.Addr {
	if srv.Announcers == nil {
		return nil
	}
	srv.AwaitProvider(ctx) // the reports say how it has ended
	arriving := srv.file().Delivered(srv.Node.LastKnownState().Instances, config.ByProvider)
	for id, h := range srv.reports() {
		if id == srv.Node.Self().NodeID || !alive(h) {
			continue
		}
		arriving = slices.DeleteFunc(arriving, func(ip netip.Addr) bool {
			return slices.ContainsFunc(h.Announcers, func(a api.Announcer) bool { return confirmed(a) && slices.Contains(a.Addresses, ip) })
		})
	}
	return arriving
}

// keepAfterLeave has the other copies removed from lo. It returns a further line for the operator, or "".
func (srv *Server) keepAfterLeave(arriving []netip.Addr) string {
	if srv.Announcers != nil {
		srv.KeepAfterLeave(arriving)
	}
	if len(arriving) == 0 {
		return ""
	}
	return fmt.Sprintf("\n%s stays on lo, because the provider may still deliver it here; once a member serves it, stop raftvip here and run: raftvip cleanup --all", arriving[0])
}

// keptAfterRemoval returns a further line for the operator if a removed node has copies on lo, or "".
// A node that is stopped or cut off does not learn of its removal.
func (srv *Server) keptAfterRemoval(removed state.NodeRecord) string {
	if srv.Announcers == nil || removed.Witness {
		return ""
	}
	copies := srv.file().Delivered(srv.Node.LastKnownState().Instances, config.ByProvider)
	if len(copies) == 0 {
		return ""
	}
	return fmt.Sprintf("\n%s may still have %s on lo; once a member serves that address, stop raftvip on %[1]s and run there: raftvip cleanup --all", removed.Name, copies[0])
}
