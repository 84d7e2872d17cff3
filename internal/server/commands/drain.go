package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/wait"
)

// Drains serves drain and undrain.
type Drains struct {
	Node       *cluster.Node
	View       *view.View
	Forward    *forward.Forwarder
	Changing   *wait.Mutex
	Status     *status.Reporter
	Times      *status.DrainTimes
	Cloud      *Cloud
	Traffic    *Traffic
	Tiebreaker Tiebreaker
	Log        *slog.Logger
}

// drainWithLimit is askToDrain after the node has learned the request's duration. The replicated drain
// flag has no room for it.
func (dr *Drains) drainWithLimit(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	if in.DrainConnections == nil || !in.Drained {
		return dr.askToDrain(ctx, in)
	}
	if _, err := askNamed(ctx, dr.Traffic, in.Node, PathDrainLimit, drainLimit{in.Group, in.DrainConnections}, dr.Traffic.SetDrainLimit); err != nil {
		return api.Done{}, err
	}
	done, err := dr.askToDrain(ctx, in)
	if err != nil {
		// If this fails too, the duration expires within seconds.
		_, _ = askNamed(ctx, dr.Traffic, in.Node, PathDrainLimit, drainLimit{Group: in.Group}, dr.Traffic.SetDrainLimit)
	}
	return done, err
}

const (
	// successorWithin is how long a drain waits for another node to have the whole log.
	successorWithin = 3 * time.Second
	successorPoll   = 2 * time.Millisecond

	keepRunning = `keep the node running; repeat this command to wait longer, or see "raftvip status"`
)

// askToDrain forwards a drain to the leader.
func (dr *Drains) askToDrain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	if done, ok := dr.undrainAlone(in); ok {
		return done, nil
	}
	done, err := forward.Change(ctx, dr.Forward, api.PathDrain, in, forward.AsLeader(dr.Forward, dr.Drain))
	refusal, refused := errors.AsType[*state.Refusal](err)
	mayBeDrained := in.Drained && refused && refusal.Code == state.CodeUncertain
	if (err == nil || mayBeDrained) && dr.Tiebreaker != nil && dr.namesWholeSelf(in) {
		dr.Tiebreaker.IgnoreDrain(false) // an earlier undrain must not be committed after this request
	}
	if err == nil && in.Drained && !dr.awaitProviderAfter(ctx, in) {
		return api.Done{}, dr.unconfirmedDrain(in.Node)
	}
	if err == nil && in.Drained && in.Group == "" {
		done.Warnings = append(done.Warnings, drainWarnings(dr.Status.Here(), in.Node)...)
	}
	return done, err
}

// unconfirmedDrain returns the error for a move that the provider has not confirmed. It advises waiting only if that can help.
func (dr *Drains) unconfirmedDrain(drained string) error {
	text, reports := drained+" is drained, but the cloud provider has not confirmed the move, so clients may still reach it", dr.View.Reports()
	for _, n := range dr.Node.State().SortedNodes() {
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
func (dr *Drains) awaitProviderAfter(ctx context.Context, in api.DrainRequest) bool {
	return dr.Cloud.awaitMoves(ctx, confirmedOrRefused, func(t view.Group, ended func(api.Announcer) bool) bool {
		switch concerned := in.Group == "" || in.Group == t.Name || in.Group == t.ID; {
		case !concerned:
			return false
		case in.Force || dr.inFault(t, in.Node):
			return dr.Cloud.awaitsProvider(t, ended)
		}
		s := dr.Node.State()
		leadsDrained := s.Drained(s.Nodes[t.Raft.Status().LeaderID], t.ID) // its report may still claim the addresses
		return dr.Cloud.undelivered(t, func(a api.Announcer) bool { return !leadsDrained && ended(a) })
	})
}

func (dr *Drains) inFault(t view.Group, name string) bool {
	node, _ := dr.Node.State().NodeByName(name)
	return slices.ContainsFunc(dr.View.Reporting(t, dr.View.Reports()), func(n policy.Node) bool { return n.ID == node.ID && len(n.Faults) > 0 })
}

// Drain is the leader's side of drain and undrain.
func (dr *Drains) Drain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	groups, shown, where := dr.View.Groups(), dr.View.ShownGroups(), ""
	if in.Group != "" {
		t, err := dr.View.GroupByName(in.Group)
		if err != nil {
			return api.Done{}, err
		}
		in.Group, groups, shown, where = t.Name, []view.Group{t}, []view.Group{t}, " in group "+t.Name
	}
	before := dr.Node.State()
	n, err := dr.setDrained(ctx, in, groups)
	switch {
	case err != nil:
		return api.Done{}, err
	case in.Drained:
		return dr.awaitVacated(ctx, n, groups, where)
	case !hasDrain(before, n, in.Group):
		return nothingToUndrain(before, n.Name, where), nil
	}
	return api.Done{Message: dr.undrainedText(n, shown, where)}, nil
}

func (dr *Drains) setDrained(ctx context.Context, in api.DrainRequest, groups []view.Group) (state.NodeRecord, error) {
	dr.Changing.Lock()
	defer dr.Changing.Unlock()
	s := dr.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return n, view.NoNode(s, in.Node)
	}
	if in.Drained && !n.Drained && !in.Force {
		if err := dr.awaitSuccessor(ctx, n, groups); err != nil {
			return n, err
		}
	}
	err := dr.Node.Apply(ctx, state.Command{Drain: &state.DrainCommand{NodeID: n.ID, Group: in.Group, Drained: in.Drained}})
	if begins := in.Drained && in.Group == "" && !n.Drained; begins && err == nil {
		dr.Times.Note(n.ID, time.Now())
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
func (dr *Drains) awaitSuccessor(ctx context.Context, leaving state.NodeRecord, groups []view.Group) error {
	what, log := "draining "+leaving.Name, dr.Node.Group(state.DefaultGroup)
	refuseUnless := func(ready func(t view.Group, id string) bool) error {
		return refuseSilencesAmong(dr.View, func(t view.Group) []policy.Node {
			nodes := dr.View.Electable(t, log)
			for i, n := range nodes {
				nodes[i].CaughtUp = n.CaughtUp && (n.ID == leaving.ID || ready(t, n.ID))
			}
			return nodes
		}, groups, leaving.ID, what, false)
	}
	if err := refuseSilences(dr.View, groups, leaving.ID, what, false); err != nil {
		return err
	}
	if needsNoPeer := refuseUnless(func(view.Group, string) bool { return false }) == nil; needsNoPeer {
		return nil
	}
	if err := log.Barrier(ctx); err != nil {
		return err
	}
	hasLogs := func(t view.Group, id string) bool {
		g := dr.Node.Group(t.ID)
		lags := g != nil && g.Status().Leading && !g.HasLog(id)
		return log.HasLog(id) && !lags
	}
	ctx, cancel := context.WithTimeout(ctx, successorWithin)
	defer cancel()
	for {
		if !log.Status().Leading {
			return dr.View.Unconfirmed()
		}
		err := refuseUnless(hasLogs)
		onlyLags := err != nil && refuseSilences(dr.View, groups, leaving.ID, what, false) == nil
		if !onlyLags || wait.Sleep(ctx, successorPoll) != nil {
			return err
		}
	}
}

// newMasters names the owners of the groups that have no address, because no client shows those. It continues a sentence.
func (dr *Drains) newMasters(ctx context.Context, groups []view.Group) (text string) {
	ctx, cancel := context.WithTimeout(ctx, successorWithin)
	defer cancel()
	for _, t := range groups {
		names := config.Addressless(t.State().Instances)
		for len(names) > 0 && dr.View.OwnerID(t) == "" && wait.Sleep(ctx, successorPoll) == nil {
		}
		if id := dr.View.OwnerID(t); len(names) > 0 && id != "" {
			text += fmt.Sprintf("; %s is the master of %s", owner.NameOf(t.State(), id), owner.ListOf(names))
		}
	}
	return text
}

// awaitVacated waits until a drained node owns nothing, and returns the message for the operator.
func (dr *Drains) awaitVacated(ctx context.Context, n state.NodeRecord, groups []view.Group, where string) (api.Done, error) {
	ctx, cancel := context.WithTimeout(ctx, ownsWithin)
	defer cancel()
	for {
		changed := dr.Node.Changed()
		var owned []string
		for _, t := range groups {
			if dr.View.OwnerID(t) == n.ID {
				owned = append(owned, t.Name)
			}
		}
		if len(owned) == 0 {
			return api.Done{Message: n.Name + " is drained and owns nothing" + where + dr.newMasters(ctx, groups)}, nil
		}
		select {
		case <-changed:
		case <-time.After(view.SettlePoll):
		case <-ctx.Done():
			return api.Done{}, state.Refuse(state.CodeUncertain, keepRunning, "%s is drained, but still owns addresses%s", n.Name, ofGroups(owned))
		}
	}
}

// undrainedText returns the message for the operator, which says whether the node is eligible.
func (dr *Drains) undrainedText(n state.NodeRecord, groups []view.Group, where string) string {
	coming := ""
	for _, t := range groups {
		nodes := dr.View.Electable(t, dr.View.DefaultRaft())
		i := slices.IndexFunc(nodes, func(c policy.Node) bool { return c.ID == n.ID })
		if i < 0 {
			continue
		}
		nodes[i].Drained = false // this node's state may not have the undrain yet
		if ok, why := policy.Eligible(nodes[i]); !ok {
			return fmt.Sprintf("%s is no longer drained%s, but cannot own addresses yet (%s)", n.Name, where, why)
		}
		if note := comingMove(dr.View, t, nodes[i], nodes); note != "" && len(t.State().Instances) > 0 && !t.Owner.View().Pinned {
			coming = "; " + note
		}
	}
	return n.Name + " may own addresses again" + where + coming
}

// DrainAndWarn serves "raftvip drain" and "undrain".
func (dr *Drains) DrainAndWarn(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	leads := func(t view.Group) bool { return dr.View.LeaderName(t) == in.Node }
	if moves := in.Drained && slices.ContainsFunc(dr.View.Groups(), leads); !moves {
		return dr.drainWithLimit(ctx, in)
	}
	resetWarnings := dr.Traffic.watchResets(ctx, in.Node)
	done, err := dr.drainWithLimit(ctx, in)
	if err == nil {
		done.Warnings = append(resetWarnings(), done.Warnings...)
		dr.Traffic.tellReloads(ctx, in.Node, &done)
	}
	return done, err
}
