package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/placement"
)

// Routes registers the API. The control socket gets all of it, the node port only
// what members ask of each other.
func (srv *Server) Routes(node, control *http.ServeMux) {
	api.Handle(control, api.PathStatus, func(ctx context.Context, _ struct{}) (api.Status, error) { return withoutQueries(srv.Status(ctx)), nil })
	api.HandlePeer(node, api.PathOwner, srv.ownership)
	api.Handle(control, api.PathHistory, func(context.Context, struct{}) ([]api.Move, error) { return withoutQueries(srv.History()), nil })
	control.HandleFunc("GET "+api.PathLease, srv.leases)
	srv.DebugRoutes(control)
	api.Handle(control, api.PathVIPs, func(ctx context.Context, _ struct{}) ([]api.VIP, error) { return srv.vips(ctx), nil })
	api.Handle(control, api.PathTokens, func(context.Context, struct{}) ([]api.Token, error) { return srv.tokens(), nil })
	api.Handle(control, api.PathAnnounceCheck, func(ctx context.Context, _ struct{}) ([]api.Announcer, error) { return srv.Announcers.Check(ctx) })
	api.Handle(control, api.PathAnnouncePlan, func(context.Context, struct{}) ([]api.AnnouncerPlan, error) { return srv.Announcers.Plan(), nil })
	api.Handle(control, api.PathReload, func(ctx context.Context, in api.ReloadRequest) (api.ReloadResult, error) {
		return srv.Daemon.Reload(ctx, in)
	})
	api.HandlePeer(node, pathOutage, srv.acceptOutage)
	api.HandlePeer(node, pathFiled, func(context.Context, struct{}) (placement.Filed, error) { return srv.File.Filed(), nil })
	api.Handle(control, api.PathLeave, srv.LeaveCluster)
	api.Handle(control, api.PathPlan, func(ctx context.Context, _ struct{}) (api.RecoveryPlan, error) { return srv.recoveryPlan(ctx) })
	api.Handle(control, api.PathRecover, srv.recoverHere)
	api.Handle(control, api.PathBackup, srv.backup)
	api.Handle(control, api.PathPeers, srv.peers)

	api.Handle(control, api.PathDrill, srv.drill)
	api.HandlePeer(node, api.PathObserve, srv.observe)
	srv.doctorRoutes(node, control)

	leaderDoes(srv, node, control, api.PathLoss, srv.noteLoss)
	api.HandlePeer(node, api.PathIndex, asLeader(srv, srv.readIndex))
	// These are for the leader of the group that they name.
	api.HandlePeer(node, api.PathNote, srv.noteMove)
	api.HandlePeer(node, api.PathTransfer, srv.transfer)
	api.Handle(control, api.PathTransfer, srv.askToTransfer)
	api.HandlePeer(node, api.PathRotate, srv.beginRotation)
	api.Handle(control, api.PathRotate, srv.rotateSecret)
	api.HandlePeer(node, api.PathDrain, asLeader(srv, srv.drain))
	api.Handle(control, api.PathDrain, srv.drainAndWarn)
	srv.connectionRoutes(node, control)
	srv.settingsRoutes(node, control)
	leaderDoes(srv, node, control, api.PathTrack, srv.track)
	api.HandlePeer(node, pathUnit, srv.describeUnit)
	api.HandlePeer(node, api.PathAcceptClosed, srv.forgetPort)
	api.Handle(control, api.PathAcceptClosed, srv.acceptClosed)
	api.Handle(control, api.PathServiceStop, srv.serviceStop)
	leaderDoes(srv, node, control, api.PathVIPAdd, srv.vipAdd)
	leaderDoes(srv, node, control, api.PathVIPDel, srv.vipDel)
	api.HandlePeer(node, api.PathRemove, asLeader(srv, srv.nodeRemove))
	api.Handle(control, api.PathRemove, srv.askToRemove)
	leaderDoes(srv, node, control, api.PathPromote, srv.nodePromote)
	api.HandlePeer(node, api.PathToken, asLeader(srv, srv.tokenCreate))
	api.Handle(control, api.PathToken, srv.tokenWithFiles)
	leaderDoes(srv, node, control, api.PathRevoke, srv.tokenRevoke)
	leaderDoes(srv, node, control, api.PathConfig, srv.configure)
}

// leaderDoes registers a request that only the leader executes. Other nodes forward it from their
// control socket to the leader.
func leaderDoes[In, Out any](srv *Server, node, control *http.ServeMux, path string, f func(context.Context, In) (Out, error)) {
	here := asLeader(srv, f)
	api.HandlePeer(node, path, here)
	api.Handle(control, path, func(ctx context.Context, in In) (Out, error) {
		return askChange(ctx, srv, path, in, here)
	})
}

// asLeader wraps f so that it runs only while this node leads.
func asLeader[In, Out any](srv *Server, f func(context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (Out, error) {
		var none Out
		if !srv.defaultRaft().Status().Leading {
			return none, state.Refuse(state.CodeNotLeader, "try again", "node %s is not the leader", srv.Node.Self().Name)
		}
		current := srv.defaultRaft().UpToDate()
		out, err := f(ctx, in)
		// f may refuse based on the local state alone, without a commit that would reveal a stale
		// leader.
		if r, ok := errors.AsType[*state.Refusal](err); ok && !current && r.Code != state.CodeUncertain {
			return none, srv.unconfirmed()
		}
		return out, err
	}
}

// unconfirmed is the refusal of a leader that may have been replaced.
func (srv *Server) unconfirmed() *state.Refusal {
	if alone := srv.refuseAlone(); alone != nil {
		return alone
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "%s was elected leader, but no majority of the voters has acknowledged its heartbeats", srv.Node.Self().Name)
}

// leaderWait bounds how long a request waits for a leader to appear.
const leaderWait = 3 * time.Second

// ordinaryMove is how long a request waits for a leader without saying so. A hand-over is shorter.
const ordinaryMove = 500 * time.Millisecond

// askLeader executes a request on the leader of the default group, which may be this node.
func askLeader[In, Out any](ctx context.Context, srv *Server, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	return inGroup(ctx, srv, srv.defaultGroup(), path, in, here)
}

// callLeader executes a request on the leader that the who callback names, which may be this node.
// Without a leader it waits up to leaderWait, which is longer than an election. If no leader
// appears in time, it returns the error from who.
func callLeader[In, Out any](ctx context.Context, srv *Server, who func() (leading bool, address string, none error), path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	deadline := time.Now().Add(leaderWait)
	for {
		var out Out
		changed := srv.Node.Changed()
		leading, address, err := who()
		if leading {
			out, err = here(ctx, in)
		} else if address != "" && address != srv.Node.Advertise() {
			err = srv.forward(ctx, address, func() bool { _, now, _ := who(); return now == address }, path, in, &out)
		}
		r, refused := errors.AsType[*state.Refusal](err)
		if !refused || r.Code != state.CodeNotLeader && r.Code != state.CodeNoLeader || time.Now().After(deadline) {
			return out, err
		}
		if time.Until(deadline) < leaderWait-ordinaryMove {
			api.Progress(ctx, "waiting up to %s for a leader", leaderWait)
		}
		select {
		case <-changed:
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return out, err
		}
	}
}

// forward sends a request on to the leader at an address; leads reports whether it still does.
func (srv *Server) forward(ctx context.Context, address string, leads func() bool, path string, in, out any) error {
	var sent atomic.Bool
	asking, done := whileLeads(ctx, leads, sent.Load, srv.Node.Changed)
	defer done()
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent.Store(true) }}
	err := srv.Node.Call(httptrace.WithClientTrace(asking, trace), address, path, in, out)
	switch {
	case err == nil || ctx.Err() != nil || !errors.Is(context.Cause(asking), errLeaderGone):
		return unanswered(err, address)
	case sent.Load():
		return api.WithHint(fmt.Errorf("%w; the change may have been applied", errLeaderGone), `see "raftvip status", and try again`)
	}
	return srv.noLeader()
}

func (srv *Server) noLeader() *state.Refusal {
	if phase := srv.Node.Phase(); phase != "" {
		return state.Refuse(state.CodeNoLeader, `see "raftvip status"`, "this node is not in a cluster yet: %s", phase)
	}
	if !srv.Node.LastKnownState().Founded() {
		return state.Refuse(state.CodeNoLeader, `see "raftvip status"`, "the cluster has not been bootstrapped yet")
	}
	if alone := srv.refuseAlone(); alone != nil {
		return alone
	}
	if text, _ := srv.Quorum.state(); text != "" {
		return state.Refuse(state.CodeNoLeader,
			`see "raftvip status"; this node owns nothing until a majority of the voters is back`, "%s", text)
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node knows no leader")
}

// unanswered translates the error of a request to the leader. A failed dial, as to a leader that
// has just died, means that nothing was sent, so the caller can wait for the next leader.
func unanswered(err error, address string) error {
	var refused *state.Refusal
	var dial *net.OpError
	switch {
	case err == nil, errors.As(err, &refused), errors.Is(err, errLeaderGone):
		return err
	case errors.As(err, &dial) && dial.Op == "dial":
		return state.Refuse(state.CodeNoLeader, dialerr.CauseOf(err).Advice(address), "the leader cannot be reached: %s", display.OneLine(err))
	}
	return api.WithHint(fmt.Errorf("no response from the leader; the change may have been applied: %w", err), `see "raftvip status", and try again`)
}

// answerWait is how long a forwarded request waits for a node that is no longer the leader. A node
// that has handed over answers soon; a partitioned or frozen node never does.
const answerWait = 10 * time.Second

// errLeaderGone is why such a request is given up.
var errLeaderGone = errors.New("the node that received the request is no longer the leader and does not answer")

// whileLeads returns a context that ends when leads has been false for answerWait. It ends
// immediately if the request has not been sent yet, because a dial to a machine without power
// outlasts the election. changed signals that leads may have changed. The caller must cancel the
// context.
func whileLeads(ctx context.Context, leads, sent func() bool, changed func() <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		var gone <-chan time.Time // runs while the node is not the leader
		for {
			change := changed()
			switch {
			case leads():
				gone = nil
			case !sent():
				gone = time.After(0)
			case gone == nil:
				gone = time.After(answerWait)
			}
			select {
			case <-change:
			case <-gone:
				cancel(errLeaderGone)
				return
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil); <-ended }
}

// withoutQueries hides the query of a check in what an older release has stored, or reports as a member.
func withoutQueries[T any](v T) T {
	return display.Rewritten(v, func(_, text string) string { return display.WithoutQueries(text) })
}
