package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
)

// askToDrain forwards a drain to the leader. It refuses to drain a single group if the leader may
// be too old to support that, because such a leader would drain the whole node.
func (srv *Server) askToDrain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	if done, ok := srv.undrainAlone(in); ok {
		return done, nil
	}
	if in.Group != "" {
		if err := srv.Node.Understood(state.GroupDrainLevel); err != nil {
			return api.Done{}, err
		}
	}
	done, err := askChange(ctx, srv, api.PathDrain, in, asLeader(srv, srv.drain))
	if err == nil && srv.Tiebreaker != nil && srv.namesWholeSelf(in) {
		srv.Tiebreaker.IgnoreDrain(false) // an earlier undrain must not be committed after this request
	}
	if err == nil && in.Drained && !srv.AwaitProvider(ctx) {
		done.Message += "\n" + api.UnconfirmedMove
	}
	return done, err
}

func (srv *Server) drain(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	groups, shown, where := srv.Daemon.Groups(), srv.shownGroups(), ""
	if in.Group != "" {
		t, err := srv.groupByName(in.Group)
		if err == nil {
			err = srv.Node.RaiseLevel(ctx, state.GroupDrainLevel)
		}
		if err != nil {
			return api.Done{}, err
		}
		in.Group, groups, shown, where = t.Name, []GroupView{t}, []GroupView{t}, " in group "+t.Name
	}
	n, err := srv.setDrained(ctx, in, groups)
	switch {
	case err != nil:
		return api.Done{}, err
	case in.Drained:
		return api.Done{Message: srv.drainedText(ctx, n, groups, where)}, nil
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
	if in.Drained && !n.Drained {
		if err := srv.refuseSilences(groups, n.ID, "draining "+n.Name, in.Force); err != nil {
			return n, err
		}
	}
	return n, srv.Node.Apply(ctx, state.Command{Drain: &state.DrainCommand{NodeID: n.ID, Group: in.Group, Drained: in.Drained}})
}

// drainedText waits until a drained node owns nothing, and returns the message for the operator.
func (srv *Server) drainedText(ctx context.Context, n state.NodeRecord, groups []GroupView, where string) string {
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
			return n.Name + " is drained and owns nothing" + where
		}
		select {
		case <-changed:
		case <-time.After(settlePoll):
		case <-ctx.Done():
			return fmt.Sprintf("%s is drained, but still owns addresses%s; see raftvip status", n.Name, ofGroups(owned))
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
		if note := srv.comingMove(t, nodes[i], nodes); note != "" && len(t.State().Instances) > 0 && !t.Owner.View().Pinned {
			coming = "; " + note
		}
	}
	return n.Name + " may own addresses again" + where + coming
}
