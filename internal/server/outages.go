package server

import (
	"context"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// This file connects package outage to the node and to the other members.

// RecordOutages keeps the history of the services until ctx ends.
func (srv *Server) RecordOutages(ctx context.Context) {
	srv.Outages.Record(ctx, srv.outageSource(), srv.Log)
}

// pathOutage gives the leader of a group an outage.Offer.
const pathOutage = "/v1/outage"

func (srv *Server) acceptOutage(ctx context.Context, in outage.Offer) (struct{}, error) {
	srv.outageSource().Accept(ctx, in, srv.Log)
	return struct{}{}, nil
}

func (srv *Server) offerOutage(ctx context.Context, leader string, o outage.Offer) error {
	return srv.Node.Call(ctx, srv.Node.LastKnownState().Nodes[leader].Address, pathOutage, o, nil)
}

func (srv *Server) outageSource() outage.Source {
	groups := func() (all []outage.Group) {
		for _, t := range srv.groups() {
			standing := t.Group.Status()
			last, _ := (&state.State{Moves: movesOf(t)}).LastMove(t.Name)
			awaits := func(m state.Move) bool {
				view := t.Owner.View()
				return view.Unrecorded != nil && view.Unrecorded.At.Equal(m.At) && view.Holds(boottime.Now())
			}
			all = append(all, outage.Group{
				ID: t.ID, Name: t.Name, State: t.State(), Last: last, Leading: standing.Leading, StandIn: standing.StandIn, Leader: standing.LeaderID, Apply: t.Apply,
				Awaits: awaits,
			})
		}
		return all
	}
	problems := func() []api.Problem { return srv.StatusHere().Problems }
	return outage.Source{
		Self: srv.Node.Self().NodeID, Routers: srv.routersHere, Writable: func() bool { return srv.Node.DiskHealth().Fault == "" },
		Changed: srv.Node.Changed, Cluster: srv.Node.LastKnownState, Groups: groups, Reports: srv.reports, Problems: problems, Offer: srv.offerOutage,
	}
}
