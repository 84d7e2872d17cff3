package server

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
)

// A transfer pins a group to its new owner, whatever the priorities say. Only that owner knows of the pin.
const (
	pathPin   = "/v1/group/pin"
	pinWithin = 2 * time.Second
)

type pinRequest struct {
	Group string `json:"group"`
	Unpin bool   `json:"unpin,omitempty"`
}

// pin reports whether a group is pinned to this node, and ends that on request.
func (srv *Server) pin(ctx context.Context, in pinRequest) (pinned bool, _ error) {
	t, err := srv.groupByID(in.Group)
	if err != nil {
		return false, err
	}
	pinned = t.Owner.View().Pinned
	if pinned && in.Unpin {
		return false, t.Owner.Move(ctx, &owner.Request{To: srv.Node.Self().NodeID})
	}
	return pinned, nil
}

// unpinAll lets the priorities decide again in all groups.
func (srv *Server) unpinAll(ctx context.Context) (warnings []string) {
	for _, t := range srv.groups() {
		if _, err := inGroup(ctx, srv, t, pathPin, pinRequest{Group: t.named(), Unpin: true}, srv.pin); err != nil {
			warnings = append(warnings, fmt.Sprintf("an earlier transfer may keep group %s where it is: %s", t.Name, display.OneLine(err)))
		}
	}
	return warnings
}

// PinWarnings names the groups that this node's next file would move, if a transfer had not pinned them.
func (srv *Server) PinWarnings(ctx context.Context, next *config.Config) (warnings []string) {
	ctx, cancel := context.WithTimeout(ctx, pinWithin)
	defer cancel()
	s, reports := srv.Node.LastKnownState(), srv.reports()
	before, after := basePriorities(s, srv.file()), basePriorities(s, next)
	for _, t := range srv.groups() {
		gain := check.Combine(after[t.Name]).Priority - check.Combine(before[t.Name]).Priority
		holder := t.Group.Status().LeaderID
		if gain == 0 || holder == "" {
			continue
		}
		best := bestAfter(gain, srv.reporting(t, reports), holder)
		if best == holder {
			continue
		}
		// An older owner cannot say, and a reload must work without an answer.
		if pinned, err := inGroup(ctx, srv, t, pathPin, pinRequest{Group: t.named()}, srv.pin); err != nil || !pinned {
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
