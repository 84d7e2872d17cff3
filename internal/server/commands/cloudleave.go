package commands

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/server/view"
)

// awaitDeliveryElsewhere waits for the provider before this node leaves. It returns the addresses on lo that may still arrive here.
func (cl *Cloud) awaitDeliveryElsewhere(ctx context.Context) []netip.Addr {
	if cl.Announcers == nil {
		return nil
	}
	cl.AwaitProvider(ctx) // the reports say how it has ended
	arriving := cl.View.File().Delivered(cl.Node.LastKnownState().Instances, config.ByProvider)
	for id, h := range cl.View.Reports() {
		if id == cl.Node.Self().NodeID || !view.Alive(h) {
			continue
		}
		arriving = slices.DeleteFunc(arriving, func(ip netip.Addr) bool {
			return slices.ContainsFunc(h.Announcers, func(a api.Announcer) bool { return confirmed(a) && slices.Contains(a.Addresses, ip) })
		})
	}
	return arriving
}

// keepAfterLeave has the other copies removed from lo. It returns a further line for the operator, or "".
func (cl *Cloud) keepAfterLeave(arriving []netip.Addr) string {
	if cl.Announcers != nil {
		cl.KeepAfterLeave(arriving)
	}
	if len(arriving) == 0 {
		return ""
	}
	return fmt.Sprintf("\n%s stays on lo, because the provider may still deliver it here; once a member serves it, stop raftvip here and run: raftvip cleanup --all", arriving[0])
}

// keptAfterRemoval returns a further line for the operator if a removed node has copies on lo, or "".
// A node that is stopped or cut off does not learn of its removal.
func (cl *Cloud) keptAfterRemoval(removed state.NodeRecord) string {
	if cl.Announcers == nil || removed.Witness {
		return ""
	}
	copies := cl.View.File().Delivered(cl.Node.LastKnownState().Instances, config.ByProvider)
	if len(copies) == 0 {
		return ""
	}
	return fmt.Sprintf("\n%s may still have %s on lo; once a member serves that address, stop raftvip on %[1]s and run there: raftvip cleanup --all", removed.Name, copies[0])
}
