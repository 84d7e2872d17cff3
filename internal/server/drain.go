package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// successorWithin is how long a drain waits for another node to have the whole log.
	successorWithin = 3 * time.Second
	successorPoll   = 2 * time.Millisecond

	keepRunning = `keep the node running; repeat this command to wait longer, or see "raftvip status"`
)

// askToDrain forwards a drain to the leader.
func (srv *Server) askToDrain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	if done, ok := srv.undrainAlone(in); ok {
		return done, nil
	}
	done, err := askChange(ctx, srv, api.PathDrain, in, asLeader(srv, srv.drain))
	refusal, refused := errors.AsType[*state.Refusal](err)
	mayBeDrained := in.Drained && refused && refusal.Code == state.CodeUncertain
	if (err == nil || mayBeDrained) && srv.Tiebreaker != nil && srv.namesWholeSelf(in) {
		srv.Tiebreaker.IgnoreDrain(false) // an earlier undrain must not be committed after this request
	}
	if err == nil && in.Drained && !srv.awaitProviderAfter(ctx, in) {
		return api.Done{}, srv.unconfirmedDrain(in.Node)
	}
	if err == nil && in.Drained && in.Group == "" {
		done.Warnings = append(done.Warnings, drainWarnings(srv.StatusHere(), in.Node)...)
	}
	return done, err
}

// unconfirmedDrain returns the error for a move that the provider has not confirmed. It advises waiting only if that can help.
func (srv *Server) unconfirmedDrain(drained string) error {
	text, reports := drained+" is drained, but the cloud provider has not confirmed the move, so clients may still reach it", srv.reports()
	for _, n := range srv.Node.State().SortedNodes() {
		announcers := reports[n.ID].Announcers
		if i := slices.IndexFunc(announcers, refused); i >= 0 && n.Name != drained {
			return state.Refuse(state.CodeUncertain, fmt.Sprintf("keep the node running; fix that on %s, and repeat this command", n.Name),
				"%s; on %s, %s fails: %s", text, n.Name, announcers[i].Announcer, announcers[i].Error)
		}
	}
	return state.Refuse(state.CodeUncertain, keepRunning, "%s", text)
}

// awaitProviderAfter reports whether the provider delivers to the successors of a drained node. Until then that
// node serves, even if its successor has given up. Only a forced drain and a node in fault need no successor.
// It waits through failed attempts, because the successor retries them.
func (srv *Server) awaitProviderAfter(ctx context.Context, in api.DrainRequest) bool {
	return srv.awaitMoves(ctx, confirmedOrRefused, func(t GroupView, ended func(api.Announcer) bool) bool {
		switch concerned := in.Group == "" || in.Group == t.Name || in.Group == t.ID; {
		case !concerned:
			return false
		case in.Force || srv.inFault(t, in.Node):
			return srv.awaitsProvider(t, ended)
		}
		s := srv.Node.State()
		leadsDrained := s.Drained(s.Nodes[t.Group.Status().LeaderID], t.ID) // its report may still claim the addresses
		return srv.undelivered(t, func(a api.Announcer) bool { return !leadsDrained && ended(a) })
	})
}

func (srv *Server) inFault(t GroupView, name string) bool {
	node, _ := srv.Node.State().NodeByName(name)
	return slices.ContainsFunc(srv.reporting(t, srv.reports()), func(n policy.Node) bool { return n.ID == node.ID && len(n.Faults) > 0 })
}

func (srv *Server) drain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	groups, shown, where := srv.groups(), srv.shownGroups(), ""
	if in.Group != "" {
		t, err := srv.groupByName(in.Group)
		if err != nil {
			return api.Done{}, err
		}
		in.Group, groups, shown, where = t.Name, []GroupView{t}, []GroupView{t}, " in group "+t.Name
	}
	before := srv.Node.State()
	n, err := srv.setDrained(ctx, in, groups)
	switch {
	case err != nil:
		return api.Done{}, err
	case in.Drained:
		return srv.awaitVacated(ctx, n, groups, where)
	case !hasDrain(before, n, in.Group):
		return nothingToUndrain(before, n.Name, where), nil
	}
	return api.Done{Message: srv.undrainedText(n, shown, where)}, nil
}

func (srv *Server) setDrained(ctx context.Context, in api.DrainRequest, groups []GroupView) (state.NodeRecord, error) {
	srv.changing.Lock()
	defer srv.changing.Unlock()
	s := srv.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return n, noNode(s, in.Node)
	}
	if in.Drained && !n.Drained && !in.Force {
		if err := srv.awaitSuccessor(ctx, n, groups); err != nil {
			return n, err
		}
	}
	err := srv.Node.Apply(ctx, state.Command{Drain: &state.DrainCommand{NodeID: n.ID, Group: in.Group, Drained: in.Drained}})
	if begins := in.Drained && in.Group == "" && !n.Drained; begins && err == nil {
		srv.drains.note(n.ID, time.Now())
	}
	return n, err
}

// hasDrain reports whether a node is drained in the named group, or in any group if that is "".
func hasDrain(s *state.State, n state.NodeRecord, group string) bool {
	return n.Drained || slices.ContainsFunc(s.DrainedIn(n), func(name string) bool { return group == "" || name == group })
}

// nothingToUndrain answers the undrain of a node that is not drained. The operator has probably meant another one.
func nothingToUndrain(s *state.State, name, where string) api.Done {
	done := api.Done{Message: name + " is not drained" + where + "; nothing was changed"}
	for _, n := range s.SortedNodes() {
		if hasDrain(s, n, "") {
			done.Warnings = append(done.Warnings, fmt.Sprintf("%s is still drained%s; to end that, run: raftvip undrain %[1]s", n.Name, inGroups(s.DrainedIn(n))))
		}
	}
	return done
}

func inGroups(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return " in " + owner.ListOf(names)
}

// awaitSuccessor refuses to drain a node unless another one can take over at once. A node that has just died
// still counts as connected, so a successor must first store a new, empty entry of the log.
func (srv *Server) awaitSuccessor(ctx context.Context, leaving state.NodeRecord, groups []GroupView) error {
	what, log := "draining "+leaving.Name, srv.Node.Group(state.DefaultGroup)
	refuseUnless := func(ready func(t GroupView, id string) bool) error {
		return refuseSilencesAmong(srv, func(t GroupView) []policy.Node {
			nodes := srv.electable(t, log)
			for i, n := range nodes {
				nodes[i].CaughtUp = n.CaughtUp && (n.ID == leaving.ID || ready(t, n.ID))
			}
			return nodes
		}, groups, leaving.ID, what, false)
	}
	if err := refuseSilences(srv, groups, leaving.ID, what, false); err != nil {
		return err
	}
	if needsNoPeer := refuseUnless(func(GroupView, string) bool { return false }) == nil; needsNoPeer {
		return nil
	}
	if err := log.Barrier(ctx); err != nil {
		return err
	}
	hasLogs := func(t GroupView, id string) bool {
		g := srv.Node.Group(t.ID)
		lags := g != nil && g.Status().Leading && !g.HasLog(id)
		return log.HasLog(id) && !lags
	}
	ctx, cancel := context.WithTimeout(ctx, successorWithin)
	defer cancel()
	for {
		if !log.Status().Leading {
			return srv.unconfirmed()
		}
		err := refuseUnless(hasLogs)
		onlyLags := err != nil && refuseSilences(srv, groups, leaving.ID, what, false) == nil
		if !onlyLags || wait.Sleep(ctx, successorPoll) != nil {
			return err
		}
	}
}

// newMasters names the owners of the groups that have no address, because no client shows those. It continues a sentence.
func (srv *Server) newMasters(ctx context.Context, groups []GroupView) (text string) {
	ctx, cancel := context.WithTimeout(ctx, successorWithin)
	defer cancel()
	for _, t := range groups {
		names := config.Addressless(t.State().Instances)
		for len(names) > 0 && srv.ownerID(t) == "" && wait.Sleep(ctx, successorPoll) == nil {
		}
		if id := srv.ownerID(t); len(names) > 0 && id != "" {
			text += fmt.Sprintf("; %s is the master of %s", owner.NameOf(t.State(), id), owner.ListOf(names))
		}
	}
	return text
}

// awaitVacated waits until a drained node owns nothing, and returns the message for the operator.
func (srv *Server) awaitVacated(ctx context.Context, n state.NodeRecord, groups []GroupView, where string) (api.Done, error) {
	ctx, cancel := context.WithTimeout(ctx, ownsWithin)
	defer cancel()
	for {
		changed := srv.Node.Changed()
		var owned []string
		for _, t := range groups {
			if srv.ownerID(t) == n.ID {
				owned = append(owned, t.Name)
			}
		}
		if len(owned) == 0 {
			return api.Done{Message: n.Name + " is drained and owns nothing" + where + srv.newMasters(ctx, groups)}, nil
		}
		select {
		case <-changed:
		case <-time.After(settlePoll):
		case <-ctx.Done():
			return api.Done{}, state.Refuse(state.CodeUncertain, keepRunning, "%s is drained, but still owns addresses%s", n.Name, ofGroups(owned))
		}
	}
}

// undrainedText returns the message for the operator, which says whether the node is eligible.
func (srv *Server) undrainedText(n state.NodeRecord, groups []GroupView, where string) string {
	coming := ""
	for _, t := range groups {
		nodes := srv.electable(t, srv.defaultRaft())
		i := slices.IndexFunc(nodes, func(c policy.Node) bool { return c.ID == n.ID })
		if i < 0 {
			continue
		}
		nodes[i].Drained = false // this node's state may not have the undrain yet
		if ok, why := policy.Eligible(nodes[i]); !ok {
			return fmt.Sprintf("%s is no longer drained%s, but cannot own addresses yet (%s)", n.Name, where, why)
		}
		if note := comingMove(srv, t, nodes[i], nodes); note != "" && len(t.State().Instances) > 0 && !t.Owner.View().Pinned {
			coming = "; " + note
		}
	}
	return n.Name + " may own addresses again" + where + coming
}
