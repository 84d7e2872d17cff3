package server

import (
	"context"
	"errors"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// indexAttempts is the number of requests to the leader within leaderWait. A frozen or partitioned
// leader never answers, but soon has a successor.
const indexAttempts = 3

// CatchUp returns when this node's state has every change that was acknowledged before the call
// (Raft thesis 6.4). It fails after leaderWait, or immediately if no leader can be expected. After
// a failure the state may be stale.
func (srv *Server) CatchUp(ctx context.Context) error {
	if _, successor := srv.Node.Epoch(); successor != nil || srv.Node.Removed() {
		return errors.New("this node is no longer a member of the cluster")
	}
	if text, _ := srv.Quorum.state(); text != "" && srv.defaultRaft().Status().LeaderID == "" {
		return srv.noLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	index, err := srv.askIndex(ctx)
	if err != nil {
		return err
	}
	if !srv.await(ctx, leaderWait, func() bool { return srv.Node.State().Version >= index }) {
		return errors.New("this node has not caught up with the log")
	}
	return nil
}

func (srv *Server) askIndex(ctx context.Context) (index uint64, err error) {
	for range indexAttempts {
		attempt, cancel := context.WithTimeout(ctx, leaderWait/indexAttempts)
		index, err = askLeader(attempt, srv, api.PathIndex, struct{}{}, srv.readIndex)
		cancel()
		if err == nil {
			return index, nil
		}
	}
	if _, refused := errors.AsType[*state.Refusal](err); !refused {
		err = errors.New("the leader does not answer")
	}
	return 0, err
}

// readIndex is the leader's side of CatchUp: the version of the newest state.
func (srv *Server) readIndex(context.Context, struct{}) (uint64, error) {
	if !srv.defaultRaft().UpToDate() {
		return 0, srv.unconfirmed()
	}
	return srv.Node.State().Version, nil
}

// changeWait limits how long a node waits for a change that it has requested to reach it.
const changeWait = time.Second

// askChange is askLeader for a change. It also waits for this node to apply the change, so that the
// operator's next command here shows it.
func askChange[In, Out any](ctx context.Context, srv *Server, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	out, err := askLeader(ctx, srv, path, in, here)
	if err == nil && !srv.defaultRaft().Status().Leading {
		ctx, cancel := context.WithTimeout(ctx, changeWait)
		defer cancel()
		_ = srv.CatchUp(ctx) // the change is committed, even if this node lags
	}
	return out, err
}
