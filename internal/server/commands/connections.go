package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
)

// Traffic asks the members about their TCP connections, and sets how long those drain.
type Traffic struct {
	Node    view.Node
	View    *view.View
	Forward *forward.Forwarder
	// Connections is nil on a witness.
	Connections *connections.Service
}

const (
	PathDrainLimit = api.PathConnections + "/limit"
	// connectionsWithin limits a request about another member's connections.
	connectionsWithin = 3 * time.Second
)

// A drainLimit is an operator's duration for a node's next move. A nil Limit withdraws it.
type drainLimit struct {
	Group string         `json:"group,omitempty"` // name; "" for all
	Limit *time.Duration `json:"limit"`
}

// AskProgress asks the named node about its connections.
func (tf *Traffic) AskProgress(ctx context.Context, in api.ConnectionsRequest) (api.DrainProgress, error) {
	return askNamed(ctx, tf, in.Node, api.PathConnections, in, tf.DrainProgress)
}

// askNamed executes a request about connections on the member of that name.
func askNamed[In, Out any](ctx context.Context, tf *Traffic, name, path string, in In, here func(context.Context, In) (Out, error)) (out Out, err error) {
	s := tf.Node.LastKnownState()
	n, ok := s.NodeByName(name)
	if !ok {
		return out, view.NoNode(s, name)
	}
	if err = forward.ToMember(ctx, tf.Forward, n.ID, n.Address, connectionsWithin, path, in, &out, here); err != nil {
		err = api.WithHint(fmt.Errorf("ask %s about its connections: %w", n.Name, err), `the node must be up and support draining; see "raftvip status"`)
	}
	return out, err
}

// groupOrAll returns the ID of the named group, or "" for no name.
func (tf *Traffic) groupOrAll(name string) (string, error) {
	if name == "" {
		return "", nil
	}
	t, err := tf.View.GroupByName(name)
	return t.ID, err
}

// DrainProgress reports on this node's connections.
func (tf *Traffic) DrainProgress(_ context.Context, in api.ConnectionsRequest) (api.DrainProgress, error) {
	group, err := tf.groupOrAll(in.Group)
	if err != nil {
		return api.DrainProgress{}, err
	}
	return tf.Connections.Progress(group), nil
}

// SetDrainLimit sets how long this node's next move drains.
func (tf *Traffic) SetDrainLimit(_ context.Context, in drainLimit) (api.Done, error) {
	if in.Limit != nil {
		if err := config.CheckDrain(*in.Limit); err != nil {
			return api.Done{}, state.Refuse(state.CodeBadRequest, "", "drain connections for %v", err)
		}
	}
	group, err := tf.groupOrAll(in.Group)
	if err == nil {
		tf.Connections.Override(group, in.Limit)
	}
	return api.Done{}, err
}
