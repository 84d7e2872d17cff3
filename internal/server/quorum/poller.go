package quorum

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
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Poller feeds a Watch, and brings each loss into the history.
type Poller struct {
	Watch    *Watch
	Node     *cluster.Node
	View     *view.View
	Forward  *forward.Forwarder
	Changing *wait.Mutex
	// WhileLed is called about once a second while there is a leader.
	WhileLed func(context.Context)
	Started  time.Time
	Log      *slog.Logger
}

// Run polls the voters while there is no leader, and has a quorum loss recorded in the
// history when it ends. It returns when ctx ends.
func (pol *Poller) Run(ctx context.Context) {
	ticks := wait.NewTicker(quorumPollEvery)
	defer ticks.Stop()
	reported := boottime.Now()
	for {
		changed := pol.Node.Changed()
		s, standing := pol.Node.LastKnownState(), pol.View.DefaultRaft().Status()
		_, successor := pol.Node.Epoch()
		_, member := s.Nodes[pol.Node.Self().NodeID]
		switch now := boottime.Now(); {
		case successor != nil: // the cluster goes on without this node
		case !s.Founded() || !member || standing.Leading || standing.LeaderID != "":
			pol.Watch.led(now, owner.NameOf(s, standing.LeaderID))
			if standing.LeaderID == "" {
				break
			}
			pol.WhileLed(ctx)
			if last := pol.Watch.Loss(now); last.Missing != nil && last.Until > reported && pol.reportLoss(ctx, s, last) {
				reported = last.Until
			}
		case pol.Watch.Leaderless(now) > max(leaderlessAfter, 3*s.Heartbeat.Promise()):
			pol.pollVoters(ctx, s)
		}
		for waiting := true; waiting; {
			select {
			case <-ticks.C:
				waiting = false
			case <-changed:
				changed = pol.Node.Changed()
				// Stop waiting when the leader changes, so that no change is missed.
				waiting = pol.View.DefaultRaft().Status().LeaderID == standing.LeaderID
			case <-ctx.Done():
				return
			}
		}
	}
}

func (pol *Poller) pollVoters(ctx context.Context, s *state.State) {
	answers, led := pol.Node.ProbeAll(ctx)
	if pol.View.DefaultRaft().Status().LeaderID != "" || ctx.Err() != nil {
		return
	}
	poll := poll{led: led, standsIn: pol.View.StandsIn()}
	if alone := pol.View.RefuseAlone(); alone != nil {
		poll.fix = alone.Hint
	}
	for _, id := range view.VoterIDs(pol.Node.Suffrages()) {
		poll.voters++
		if !answers[id] {
			poll.missing = append(poll.missing, owner.NameOf(s, id))
		}
	}
	pol.Watch.saw(boottime.Now(), time.Now(), poll)
}

// reportLoss asks the leader to record a loss. It returns false if the call should be retried.
func (pol *Poller) reportLoss(ctx context.Context, s *state.State, l owner.QuorumLoss) bool {
	// A node that goes on serving writes the entry of its takeover, which says more. Until then it may still yield.
	if l.StoodIn > 0 && pol.View.Owns() {
		return !slices.ContainsFunc(pol.View.Groups(), func(t view.Group) bool {
			view := t.Owner.View()
			return view.Owning && view.Unrecorded != nil
		})
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err := forward.ToLeader(ctx, pol.Forward, api.PathLoss, api.LossRequest{At: l.At, For: l.Until - l.Since, Missing: l.Missing, StoodIn: l.StoodIn}, pol.NoteLoss)
	if err != nil {
		pol.Log.Debug("the loss of the quorum is not in the history", "error", err)
	}
	return err == nil || refusedForGood(err)
}

// refusedForGood reports whether retrying a report of a loss cannot succeed.
func refusedForGood(err error) bool {
	refused, ok := errors.AsType[*state.Refusal](err)
	return ok && slices.Contains([]string{state.CodeBadRequest, state.CodeNotFound, state.CodeNotMember, state.CodeRemoved}, refused.Code)
}

// NoteLoss records a quorum loss once. A partitioned node cannot tell its partition from a loss,
// but the leader can if it was running at the time.
func (pol *Poller) NoteLoss(ctx context.Context, in api.LossRequest) (api.Done, error) {
	pol.Changing.Lock()
	defer pol.Changing.Unlock()
	s := pol.Node.State()
	own := pol.Watch.Loss(boottime.Now())
	if pol.Started.After(in.At) || in.StoodIn > 0 {
		own = owner.QuorumLoss{At: in.At, Until: in.For, Missing: in.Missing} // this daemon cannot know better
	}
	move, err := lossMove(s, state.DefaultGroup, in, own, time.Now())
	if err != nil || move.Group == "" {
		return api.Done{}, err
	}
	return api.Done{}, pol.Node.Apply(ctx, state.Command{Move: &move})
}

// lossSlack is the clock difference up to which two nodes' reports describe the same loss.
const lossSlack = 10 * time.Second

// lossMove returns the history entry for a quorum loss. It returns the zero Move if the loss is
// already recorded, or if there was a quorum. own is the leader's own last loss.
func lossMove(s *state.State, group string, in api.LossRequest, own owner.QuorumLoss, now time.Time) (state.Move, error) {
	end := in.At.Add(in.For)
	// The clock of a leader that was paused may lag by all the time in which its peer stood in.
	inFuture := end.After(now.Add(lossSlack + in.StoodIn))
	if in.For <= 0 || inFuture || len(in.Missing) == 0 {
		return state.Move{}, state.Refuse(state.CodeBadRequest, "", "a quorum loss must be in the past and name at least one missing node")
	}
	for _, name := range in.Missing {
		if _, ok := s.NodeByName(name); !ok {
			return state.Move{}, state.Refuse(state.CodeNotFound, "", "no node %.80s", name)
		}
	}
	if own.Missing == nil || own.At.After(end.Add(lossSlack)) || own.At.Add(own.Until-own.Since).Before(in.At.Add(-lossSlack)) {
		return state.Move{}, nil
	}
	var before state.Move
	for _, m := range s.Moves {
		switch {
		case m.Group != group, outage.Is(m), outage.IsVRRP(m), outage.IsOverlap(m), outage.IsLate(m), cause.Of(m.Reason) == cause.Restart:
		case m.Loss:
			if m.At.After(in.At.Add(-lossSlack)) && m.At.Before(end) {
				return state.Move{}, nil
			}
		case m.At.Before(in.At):
			before = m
		case m.To != "" && m.At.Before(end.Add(-lossSlack/10)):
			return state.Move{}, nil // a node took the addresses, which needs a quorum
		}
	}
	length, missing := display.Duration(owner.RoundTime(in.For)), owner.ListOf(in.Missing)
	reason := fmt.Sprintf("quorum lost for %s: %s did not answer", length, missing)
	if in.StoodIn > 0 {
		reason = fmt.Sprintf("%s did not answer for %s; its peer stood in for about %s", missing, length, display.Duration(in.StoodIn.Round(time.Second)))
	}
	return state.Move{Group: group, Term: before.Term, From: before.To, At: in.At, Loss: true, Reason: reason}, nil
}
