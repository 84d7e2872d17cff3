package server

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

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
func (srv *Server) awaitsProvider(t GroupView, ended func(api.Announcer) bool) bool {
	if !srv.undelivered(t, ended) {
		return false
	}
	reports, standing := srv.reports(), t.Group.Status()
	mayOwn := func(n policy.Node) bool {
		eligible, _ := policy.Eligible(n)
		next := n.ID == standing.LeaderID || standing.LeaderID == "" && !n.Self
		return eligible && next && !reports[n.ID].In(t.ID).Useless()
	}
	return slices.ContainsFunc(srv.reporting(t, reports), mayOwn)
}

// undelivered reports whether the move of some address to the group's leader has not ended.
func (srv *Server) undelivered(t GroupView, ended func(api.Announcer) bool) bool {
	addresses := srv.file().Delivered(t.State().Instances, config.ByProvider)
	reports, standing := srv.reports(), t.Group.Status()
	return slices.ContainsFunc(addresses, func(ip netip.Addr) bool {
		return !slices.ContainsFunc(reports[standing.LeaderID].Announcers, func(a api.Announcer) bool {
			return a.Wanted && ended(a) && slices.Contains(a.Addresses, ip)
		})
	})
}

// AwaitProvider waits while a provider moves addresses, so that whatever follows may stop the previous owner.
// It returns false if a move has failed or still goes on.
func (srv *Server) AwaitProvider(ctx context.Context) bool {
	return srv.awaitMoves(ctx, confirmedOrFailed, srv.awaitsProvider)
}

// awaitMoves waits until each move is over, and reports whether all are confirmed.
func (srv *Server) awaitMoves(ctx context.Context, over func(api.Announcer) bool, pending func(t GroupView, ended func(api.Announcer) bool) bool) bool {
	all := func(ended func(api.Announcer) bool) bool {
		return !slices.ContainsFunc(srv.groups(), func(t GroupView) bool { return pending(t, ended) })
	}
	if all(confirmed) {
		return true
	}
	srv.Log.Info("waiting until the cloud provider confirms the move", "limit", stopbudget.Provider)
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
