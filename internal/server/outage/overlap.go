package outage

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// This file records that two members have answered for one address.

// overlapEvery is the least time between two such entries. Both nodes may report one overlap, and claims can recur.
const overlapEvery = 10 * time.Minute

// IsOverlap reports whether an entry is about two owners. It has Loss set for the same reason as an outage.
func IsOverlap(m state.Move) bool { return m.Loss && cause.Of(m.Reason) == cause.Overlap }

// recordOverlap writes an entry if a node reports another member's claim of one of the group's addresses.
func (r *recorder) recordOverlap(ctx context.Context, t Group, reports map[string]health.Seen) {
	for id, h := range reports {
		for _, c := range h.Conflicts {
			stale := h.Age > policy.MaxReportAge && id != r.Self
			at := c.Last.Add(-h.Offset)
			// A claim that a clock step has put into the future would never match its entry.
			if c.Member == "" || stale || time.Until(at) > outageSlack || !t.has(c.Addr) || t.hasOverlapNear(at) {
				continue
			}
			reason := cause.Overlap.Text() + fmt.Sprintf("%s also answered for %s", c.Member, c.Addr)
			r.write(ctx, t, state.Command{Move: &state.Move{Group: t.Name, From: r.Cluster().Nodes[id].Name, At: at, Loss: true, Reason: reason}})
			return
		}
	}
}

func (t Group) has(ip netip.Addr) bool {
	return slices.ContainsFunc(t.State.Instances, func(in state.Instance) bool {
		inGroup := t.ID != state.DefaultGroup || cmp.Or(in.Group, state.DefaultGroup) == t.Name // the default group's state lists all instances
		return inGroup && slices.ContainsFunc(in.Addresses, func(a state.Address) bool { return a.Prefix.Addr() == ip })
	})
}

func (t Group) hasOverlapNear(at time.Time) bool {
	return slices.ContainsFunc(t.State.Moves, func(m state.Move) bool { return m.At.Sub(at).Abs() < overlapEvery && IsOverlap(m) })
}
