package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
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
	for _, t := range groups {
		for _, c := range srv.electable(t, srv.defaultRaft()) {
			c.Drained = false // this node's state may not have the undrain yet
			if ok, why := policy.Eligible(c); c.ID == n.ID && !ok {
				return fmt.Sprintf("%s is no longer drained%s, but cannot own addresses yet (%s)", n.Name, where, why)
			}
		}
	}
	return n.Name + " may own addresses again" + where
}

const (
	pathDrainLimit = api.PathConnections + "/limit"
	// connectionsWithin limits a request about another member's connections.
	connectionsWithin = 3 * time.Second
)

// A drainLimit is an operator's duration for a node's next move. A nil Limit withdraws it.
type drainLimit struct {
	Group string         `json:"group,omitempty"` // name; "" for all
	Limit *time.Duration `json:"limit"`
}

func (srv *Server) connectionRoutes(node, control *http.ServeMux) {
	api.HandlePeer(node, pathDrainLimit, srv.setDrainLimit)
	api.HandlePeer(node, api.PathConnections, srv.drainProgress)
	api.Handle(control, api.PathConnections, func(ctx context.Context, in api.ConnectionsRequest) (api.DrainProgress, error) {
		return askNamed(ctx, srv, in.Node, api.PathConnections, in, srv.drainProgress)
	})
}

// askNamed executes a request about connections on the member of that name.
func askNamed[In, Out any](ctx context.Context, srv *Server, name, path string, in In, here func(context.Context, In) (Out, error)) (out Out, err error) {
	s := srv.Node.Known()
	n, ok := s.NodeByName(name)
	if !ok {
		return out, noNode(s, name)
	}
	if err = askMember(ctx, srv, &doctor.Member{ID: n.ID, Address: n.Address}, connectionsWithin, path, in, &out, here); err != nil {
		err = api.WithHint(fmt.Errorf("ask %s about its connections: %w", n.Name, err), `the node must be up and support draining; see "raftvip status"`)
	}
	return out, err
}

// groupOrAll returns the ID of the named group, or "" for no name.
func (srv *Server) groupOrAll(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	t, err := srv.groupByName(name)
	return t.ID, err
}

func (srv *Server) drainProgress(_ context.Context, in api.ConnectionsRequest) (api.DrainProgress, error) {
	group, err := srv.groupOrAll(in.Group)
	if err != nil {
		return api.DrainProgress{}, err
	}
	return srv.Connections.Progress(group), nil
}

func (srv *Server) setDrainLimit(_ context.Context, in drainLimit) (api.Done, error) {
	if in.Limit != nil {
		if err := config.CheckDrain(*in.Limit); err != nil {
			return api.Done{}, state.Refuse(state.CodeBadRequest, "", "drain connections for %v", err)
		}
	}
	group, err := srv.groupOrAll(in.Group)
	if err == nil {
		srv.Connections.Override(group, in.Limit)
	}
	return api.Done{}, err
}

// drainWithLimit is askToDrain after the node has learned the request's duration. The replicated drain
// flag has no room for it.
func (srv *Server) drainWithLimit(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	if in.DrainConnections == nil || !in.Drained {
		return srv.askToDrain(ctx, in)
	}
	if _, err := askNamed(ctx, srv, in.Node, pathDrainLimit, drainLimit{in.Group, in.DrainConnections}, srv.setDrainLimit); err != nil {
		return api.Done{}, err
	}
	done, err := srv.askToDrain(ctx, in)
	if err != nil {
		// If this fails too, the duration expires within seconds.
		_, _ = askNamed(ctx, srv, in.Node, pathDrainLimit, drainLimit{Group: in.Group}, srv.setDrainLimit)
	}
	return done, err
}

// NoteTerm adds a remark to the first move of a group from a term on. It waits for that history entry.
func (srv *Server) NoteTerm(ctx context.Context, group string, term uint64, text string) error {
	t, err := srv.groupByID(group)
	if err != nil {
		return err
	}
	text = doctor.Clean(text)
	text = strings.ToValidUTF8(text[:min(len(text), maxHistoryText)], "")
	for {
		changed, moves := t.Group.Changed(), t.State().Moves
		if i := slices.IndexFunc(moves, func(m state.Move) bool { return m.Term >= term && m.To != "" && !m.Loss }); i >= 0 {
			_, err := inGroup(ctx, srv, t, api.PathNote, api.NoteRequest{Group: t.named(), To: moves[i].To, Note: text}, srv.noteMove)
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for the history entry of term %d: %w", term, ctx.Err())
		}
	}
}

// drainProblems tests whether this node's connections could drain.
func (srv *Server) drainProblems(ctx context.Context) (out []doctor.Problem) {
	for _, why := range srv.Connections.Obstacles(ctx) {
		out = append(out, doctor.Problem{Seen: "a planned move would reset connections instead of draining them: " + why, Do: "remove the cause, or remove drain_connections"})
	}
	return out
}
