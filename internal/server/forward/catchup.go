package forward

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
func (fw *Forwarder) CatchUp(ctx context.Context) error {
	if _, successor := fw.Node.Epoch(); successor != nil || fw.Node.Removed() {
		return errors.New("this node is no longer a member of the cluster")
	}
	if text, _ := fw.Quorum.State(); text != "" && fw.View.DefaultRaft().Status().LeaderID == "" {
		return fw.View.NoLeader()
	}
	ctx, cancel := context.WithTimeout(ctx, LeaderWait)
	defer cancel()
	index, err := fw.askIndex(ctx)
	if err != nil {
		return err
	}
	if !fw.View.Await(ctx, LeaderWait, func() bool { return fw.Node.State().Version >= index }) {
		return errors.New("this node has not caught up with the log")
	}
	return nil
}

func (fw *Forwarder) askIndex(ctx context.Context) (index uint64, err error) {
	for range indexAttempts {
		attempt, cancel := context.WithTimeout(ctx, LeaderWait/indexAttempts)
		index, err = ToLeader(attempt, fw, api.PathIndex, struct{}{}, fw.ReadIndex)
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

// ReadIndex is the leader's side of CatchUp: the version of the newest state.
func (fw *Forwarder) ReadIndex(context.Context, struct{}) (uint64, error) {
	if !fw.View.DefaultRaft().UpToDate() {
		return 0, fw.View.Unconfirmed()
	}
	return fw.Node.State().Version, nil
}

// changeWait limits how long a node waits for a change that it has requested to reach it.
const changeWait = time.Second

// Change is ToLeader for a change. It also waits for this node to apply the change, so that the
// operator's next command here shows it.
func Change[In, Out any](ctx context.Context, fw *Forwarder, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	out, err := ToLeader(ctx, fw, path, in, here)
	if err == nil && !fw.View.DefaultRaft().Status().Leading {
		ctx, cancel := context.WithTimeout(ctx, changeWait)
		defer cancel()
		_ = fw.CatchUp(ctx) // the change is committed, even if this node lags
	}
	return out, err
}
