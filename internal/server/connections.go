package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
)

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
	api.Handle(control, api.PathConnections, srv.askProgress)
}

// askProgress asks the named node about its connections.
func (srv *Server) askProgress(ctx context.Context, in api.ConnectionsRequest) (api.DrainProgress, error) {
	return askNamed(ctx, srv, in.Node, api.PathConnections, in, srv.drainProgress)
}

// askNamed executes a request about connections on the member of that name.
func askNamed[In, Out any](ctx context.Context, srv *Server, name, path string, in In, here func(context.Context, In) (Out, error)) (out Out, err error) {
	s := srv.Node.LastKnownState()
	n, ok := s.NodeByName(name)
	if !ok {
		return out, noNode(s, name)
	}
	if err = askMember(ctx, srv, n.ID, n.Address, connectionsWithin, path, in, &out, here); err != nil {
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
	text = display.Cut(display.Clean(text), maxHistoryText)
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
		out = append(out, doctor.Problem{Seen: "a planned move would reset connections instead of draining them: " + why, Do: "remove the cause, or run: raftvip set --drain off (and remove drain_connections if a file has it)"})
	}
	return out
}
