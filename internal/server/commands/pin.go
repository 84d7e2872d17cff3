package commands

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/forward"
)

// A transfer pins a group to its new owner, whatever the priorities say. Only that owner knows of the pin.
const (
	PathPin   = "/v1/group/pin"
	pinWithin = 2 * time.Second
)

type pinRequest struct {
	Group string `json:"group"`
	Unpin bool   `json:"unpin,omitempty"`
}

// Pin reports whether a group is pinned to this node, and ends that on request.
func (tr *Transfers) Pin(ctx context.Context, in pinRequest) (pinned bool, _ error) {
	t, err := tr.View.GroupByID(in.Group)
	if err != nil {
		return false, err
	}
	pinned = t.Owner.View().Pinned
	if pinned && in.Unpin {
		return false, tr.Movers.move(ctx, t, &owner.Request{To: tr.Node.Self().NodeID})
	}
	return pinned, nil
}

// unpinAll lets the priorities decide again in all groups.
func (tr *Transfers) unpinAll(ctx context.Context) (warnings []string) {
	for _, t := range tr.View.Groups() {
		if _, err := forward.ToLeaderOf(ctx, tr.Forward, t, PathPin, pinRequest{Group: t.RequestID(), Unpin: true}, tr.Pin); err != nil {
			warnings = append(warnings, fmt.Sprintf("an earlier transfer may keep group %s where it is: %s", t.Name, display.OneLine(err)))
		}
	}
	return warnings
}

// PinWarnings names the groups that this node's next file would move, if a transfer had not pinned them.
func (tr *Transfers) PinWarnings(ctx context.Context, next *config.Config) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, pinWithin)
	defer cancel()
	s, reports := tr.Node.LastKnownState(), tr.View.Reports()
	before, after := basePriorities(s, tr.View.File()), basePriorities(s, next)
	for _, t := range tr.View.Groups() {
		gain := check.Combine(after[t.Name]).Priority - check.Combine(before[t.Name]).Priority
		holder := t.Raft.Status().LeaderID
		if gain == 0 || holder == "" {
			continue
		}
		best := bestAfter(gain, tr.View.Reporting(t, reports), holder)
		if best == holder {
			continue
		}
		// An older owner cannot say, and a reload must work without an answer.
		if pinned, err := forward.ToLeaderOf(ctx, tr.Forward, t, PathPin, pinRequest{Group: t.RequestID()}, tr.Pin); err != nil || !pinned {
			continue
		}
		command := "raftvip transfer " + owner.NameOf(s, best)
		if len(s.Groups) > 0 {
			command += " -g " + t.Name
		}
		warnings = append(warnings, fmt.Sprintf("the new priority moves nothing, because an earlier transfer keeps the addresses on %s; to move them, run: %s",
			owner.NameOf(s, holder), command))
	}
	return warnings
}

// bestAfter returns the ID of the best node after this node's priority has changed by gain.
func bestAfter(gain int, nodes []policy.Node, holder string) string {
	if self := slices.IndexFunc(nodes, func(n policy.Node) bool { return n.Self }); self >= 0 {
		nodes[self].Priority += gain
	}
	if ranked := policy.Rank(nodes, holder); len(ranked) > 0 {
		return ranked[0]
	}
	return holder
}

// basePriorities returns a file's instances as if they had no checks, by the name of their group.
func basePriorities(s *state.State, file *config.Config) map[string][]check.InstanceReport {
	groups, filed := make(map[string][]check.InstanceReport), file.InstancesByName()
	for _, in := range placement.Proposal(s.Instances, placement.InstancesIn(file, s.Instances), file) {
		if own := filed[in.Name]; own != nil {
			groups[in.Group] = append(groups[in.Group], check.InstanceReport{Effective: own.Priority})
		}
	}
	return groups
}
