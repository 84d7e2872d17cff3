package commands

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// A Recorder adds notes and outages to the history. It connects package outage to the node and to the other members.
type Recorder struct {
	Node    *cluster.Node
	View    *view.View
	Forward *forward.Forwarder
	Status  *status.Reporter
	Outages *outage.Log
	Log     *slog.Logger
}

// NoteTerm adds a remark to the first move of a group from a term on. It waits for that history entry.
func (rc *Recorder) NoteTerm(ctx context.Context, group string, term uint64, text string) error {
	t, err := rc.View.GroupByID(group)
	if err != nil {
		return err
	}
	text = display.Cut(display.Clean(text), maxHistoryText)
	for {
		changed, moves := t.Raft.Changed(), t.State().Moves
		if i := slices.IndexFunc(moves, func(m state.Move) bool { return m.Term >= term && m.To != "" && !m.Loss }); i >= 0 {
			_, err := forward.ToLeaderOf(ctx, rc.Forward, t, api.PathNote, api.NoteRequest{Group: t.RequestID(), To: moves[i].To, Note: text}, rc.NoteMove)
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for the history entry of term %d: %w", term, ctx.Err())
		}
	}
}

// NoteMove adds a remark to the history of a group that this node leads.
func (rc *Recorder) NoteMove(ctx context.Context, in api.NoteRequest) (api.Done, error) {
	if len(in.Note) > maxHistoryText {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "note: must be at most %d bytes", maxHistoryText)
	}
	t, err := rc.View.GroupByID(in.Group)
	if err != nil {
		return api.Done{}, err
	}
	return api.Done{}, rc.applyIn(t)(ctx, state.Command{At: time.Now(), Note: &state.NoteCommand{Group: t.Name, To: in.To, Note: in.Note}})
}

// maxHistoryText is the longest text that a request may add to the history.
const maxHistoryText = 200

// RecordOutages keeps the history of the services until ctx ends.
func (rc *Recorder) RecordOutages(ctx context.Context) {
	rc.Outages.Record(ctx, rc.outageSource(), rc.Log)
}

// PathOutage gives the leader of a group an outage.Offer.
const PathOutage = "/v1/outage"

// AcceptOutage takes an entry that another member could not commit.
func (rc *Recorder) AcceptOutage(ctx context.Context, in outage.Offer) (struct{}, error) {
	rc.outageSource().Accept(ctx, in, rc.Log)
	return struct{}{}, nil
}

func (rc *Recorder) offerOutage(ctx context.Context, leader string, o outage.Offer) error {
	return rc.Node.Call(ctx, rc.Node.LastKnownState().Nodes[leader].Address, PathOutage, o, nil)
}

func (rc *Recorder) outageSource() outage.Source {
	groups := func() (all []outage.Group) {
		for _, t := range rc.View.Groups() {
			standing := t.Raft.Status()
			last, _ := (&state.State{Moves: view.MovesOf(t)}).LastMove(t.Name)
			awaits := func(m state.Move) bool {
				view := t.Owner.View()
				return view.Unrecorded != nil && view.Unrecorded.At.Equal(m.At) && view.Holds(boottime.Now())
			}
			all = append(all, outage.Group{
				ID: t.ID, Name: t.Name, State: t.State(), Last: last, Leading: standing.Leading, StandIn: standing.StandIn, Leader: standing.LeaderID, Apply: rc.applyIn(t),
				Awaits: awaits,
			})
		}
		return all
	}
	problems := func() []api.Problem { return rc.Status.Here().Problems }
	return outage.Source{
		Self: rc.Node.Self().NodeID, Routers: rc.Status.Routers.Here, Writable: func() bool { return rc.Node.DiskHealth().Fault == "" },
		Changed: rc.Node.Changed, Cluster: rc.Node.LastKnownState, Groups: groups, Reports: rc.View.Reports, Problems: problems, Offer: rc.offerOutage,
	}
}

// applyIn returns the function that commits a command to a group's log. That fails unless this node leads the group.
func (rc *Recorder) applyIn(t view.Group) func(context.Context, state.Command) error {
	g := rc.Node.Group(t.ID)
	if g == nil {
		return func(context.Context, state.Command) error { return view.NotHere(t.ID) }
	}
	return g.Apply
}
