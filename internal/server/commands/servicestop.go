package commands

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
)

// ServiceStop says what the stop of a service on this node must wait for.
func (tk *Tracking) ServiceStop(ctx context.Context, in api.ServiceStopRequest) (out api.ServiceStop, _ error) {
	if tk.Services == nil {
		return out, nil
	}
	// A process that has just started may not know the tracked services, their state or a successor yet.
	unsure, outwaits := tk.Resuming(), false
	tk.Services.Refresh() // the request may have overtaken the event of the marker
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if !slices.Contains(tk.View.TrackedServices(), in.Service) {
		return api.ServiceStop{Moving: unsure}, nil
	}
	// The turn is read before and after the rest, so that no change of another node's report falls between them.
	takeTurn := func() {
		after, early := tk.Turn(tk.Services.States([]string{in.Service}, nil)[0])
		out.After, out.Moving = cmp.Or(after, out.After), out.Moving || early
	}
	takeTurn()
	for _, t := range tk.View.Groups() {
		if !slices.Contains(tk.View.ServicesOf(t), in.Service) {
			continue
		}
		if service.OutwaitsRestart(t.State().Instances, tk.View.File(), tk.Node.LastKnownState())(in.Service) {
			tk.Services.Explain(ctx, in.Service) // a restart moves nothing
			outwaits = true
		}
		if view := t.Owner.View(); !view.Owning && !t.Raft.Status().Leading {
			serves := !tk.Services.States([]string{in.Service}, nil)[0].Failed()
			out.Delivering = out.Delivering || serves && tk.Cloud.awaitsProvider(t, confirmedOrFailed)
		} else if !view.Postponed {
			unsure = unsure || tk.Services.States([]string{in.Service}, nil)[0].Checking
			down := health.GroupReport{Services: tk.Services.Ranking(t.State().Instances)}.Failures().Down()
			out.Moving = out.Moving || slices.ContainsFunc(tk.View.Electable(t, t.Raft), func(n policy.Node) bool {
				eligible, _ := policy.Eligible(n)
				return eligible && !n.Self && len(n.Failures.Down()) < len(down)
			})
		}
		// Draining begins before the ownership ends, so it is read second.
		if p := tk.Connections.Progress(t.ID); p.Busy && tk.Connections.OtherServes(t.ID) {
			out.Draining, out.Connections = true, out.Connections+p.Draining
			if i := slices.IndexFunc(p.Reloads, func(r api.ProxyReload) bool { return r.Service == in.Service }); i >= 0 {
				out.Reload = p.Reloads[i]
			}
		}
	}
	out.Moving = out.Moving || unsure && !outwaits // that wait would use up the time that a restart may take
	if takeTurn(); !out.Moving {
		tk.Services.Explain(ctx, in.Service)
	}
	if out == (api.ServiceStop{}) {
		tk.Services.Release(in.Service)
	}
	return out, nil
}
