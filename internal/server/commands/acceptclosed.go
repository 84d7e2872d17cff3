package commands

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/wait"
)

// AcceptClosed makes all members forget that a port has ever answered. Nothing is stored, because a daemon that
// starts knows no port either.
func (tk *Tracking) AcceptClosed(ctx context.Context, in api.AcceptClosedRequest) (done api.Done, _ error) {
	hasPort := func(n api.Node) bool {
		return slices.ContainsFunc(n.Ports, func(p api.Port) bool { return p.Number == in.Port })
	}
	if !slices.ContainsFunc(tk.Status.Here().Nodes, hasPort) {
		return done, state.Refuse(state.CodeNotFound, "see the ports with: raftvip status --verbose", "no node serves port %d", in.Port)
	}
	owners := slices.DeleteFunc(tk.Node.LastKnownState().SortedNodes(), func(n state.NodeRecord) bool { return n.Witness })
	api.Progress(ctx, "telling the nodes about port %d", in.Port)
	errs := wait.InParallel(owners, func(n state.NodeRecord) error {
		return forward.ToMember(ctx, tk.Forward, n.ID, n.Address, unitWithin, api.PathAcceptClosed, in, new(struct{}), tk.ForgetPort)
	})
	for i, err := range errs {
		if err != nil {
			done.Warnings = append(done.Warnings, fmt.Sprintf("%s may report the port until its daemon restarts: %s", owners[i].Name, display.OneLine(err)))
		}
	}
	done.Message = fmt.Sprintf("port %d is no alarm where it is closed now; the nodes watch it again once it answers", in.Port)
	return done, nil
}

// ForgetPort is a member's side of AcceptClosed.
func (tk *Tracking) ForgetPort(ctx context.Context, in api.AcceptClosedRequest) (struct{}, error) {
	return struct{}{}, tk.Knocker.Forget(ctx, in.Port)
}
