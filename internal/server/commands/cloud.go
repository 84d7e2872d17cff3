package commands

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// Cloud tests a provider for the other commands, and waits for its moves.
type Cloud struct {
	Node view.Node
	View *view.View
	// Announcers is nil on a witness. KeepAfterLeave is set wherever Announcers is.
	Announcers     *announce.Announcers
	KeepAfterLeave func([]netip.Addr)
	Links          *placement.Links
	Platform       machine.Platform
	Log            *slog.Logger
}

const providerPoll = 50 * time.Millisecond

func confirmed(a api.Announcer) bool { return a.Here && !a.Settling }

func confirmedOrFailed(a api.Announcer) bool {
	return confirmed(a) || a.Error != "" && !message.Class(a.Class).Passing()
}

// refused reports whether a move fails until an operator changes something.
func refused(a api.Announcer) bool { return a.Error != "" && message.Class(a.Class).Lasting() }

func confirmedOrRefused(a api.Announcer) bool { return confirmed(a) || refused(a) }

// awaitsProvider reports whether the move of a group's addresses has not ended. The previous owner answers
// meanwhile. It is false if no node could make that move.
func (cl *Cloud) awaitsProvider(t view.Group, ended func(api.Announcer) bool) bool {
	if !cl.undelivered(t, ended) {
		return false
	}
	reports, standing := cl.View.Reports(), t.Raft.Status()
	mayOwn := func(n policy.Node) bool {
		eligible, _ := policy.Eligible(n)
		next := n.ID == standing.LeaderID || standing.LeaderID == "" && !n.Self
		return eligible && next && !reports[n.ID].In(t.ID).Useless()
	}
	return slices.ContainsFunc(cl.View.Reporting(t, reports), mayOwn)
}

// undelivered reports whether the move of some address to the group's leader has not ended.
func (cl *Cloud) undelivered(t view.Group, ended func(api.Announcer) bool) bool {
	addresses := cl.View.File().Delivered(t.State().Instances, config.ByProvider)
	reports, standing := cl.View.Reports(), t.Raft.Status()
	return slices.ContainsFunc(addresses, func(ip netip.Addr) bool {
		return !slices.ContainsFunc(reports[standing.LeaderID].Announcers, func(a api.Announcer) bool {
			return a.Wanted && ended(a) && slices.Contains(a.Addresses, ip)
		})
	})
}

// AwaitProvider waits while a provider moves addresses, so that whatever follows may stop the previous owner.
// It returns false if a move has failed or still goes on.
func (cl *Cloud) AwaitProvider(ctx context.Context) bool {
	return cl.awaitMoves(ctx, confirmedOrFailed, cl.awaitsProvider)
}

// awaitMoves waits until each move is over, and reports whether all are confirmed.
func (cl *Cloud) awaitMoves(ctx context.Context, over func(api.Announcer) bool, pending func(t view.Group, ended func(api.Announcer) bool) bool) bool {
	all := func(ended func(api.Announcer) bool) bool {
		return !slices.ContainsFunc(cl.View.Groups(), func(t view.Group) bool { return pending(t, ended) })
	}
	if all(confirmed) {
		return true
	}
	cl.Log.Info("waiting until the cloud provider confirms the move", "limit", stopbudget.Provider)
	api.Progress(ctx, "waiting until the cloud provider confirms the move")
	ctx, cancel := context.WithTimeout(ctx, stopbudget.Provider)
	defer cancel()
	for !all(over) {
		if wait.Sleep(ctx, providerPoll) != nil {
			break
		}
	}
	return all(confirmed)
}

// tryCloud runs a CloudTrial in the daemon.
func (cl *Cloud) tryCloud(ctx context.Context, cloud string, instances []state.Instance) (announce.Trial, error) {
	trial := preflight.CloudTrial{Cloud: cloud, File: cl.View.File(), Instances: instances}
	if !trial.Asks() {
		return announce.Trial{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, trialWithin*2/3) // the answer must still reach the caller
	defer cancel()
	return trial.RunWith(ctx, cl.Platform, cl.Announcers.Config, cl.Links.Current())
}

// admitToCloud tests a new address of a running cluster.
func (cl *Cloud) admitToCloud(ctx context.Context, cloud string, in state.Instance) (warnings []string, _ error) {
	found, err := cl.tryCloud(ctx, cloud, []state.Instance{in})
	if err != nil {
		return nil, state.Refuse(state.CodeBadRequest, api.HintOf(err), "%s", err)
	}
	var members []string
	for _, h := range cl.View.Reports() {
		for _, a := range h.Announcers {
			members = append(members, a.Names...)
		}
	}
	return slices.Concat(found.Losses, found.Warnings), cmp.Or(preflight.RefuseLosses(found.Losses), preflight.RefuseHeld(found.Held, members))
}
