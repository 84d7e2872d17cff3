package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
)

// Tracking changes which services and ports the nodes watch, and says what the stop of a service must wait for.
type Tracking struct {
	Node    *cluster.Node
	View    *view.View
	Forward *forward.Forwarder
	Status  *status.Reporter
	Cloud   *Cloud
	// Turn and Resuming are those of grouprunner.Set. A witness has none of these.
	Turn        func(api.Service) (after string, early bool)
	Resuming    func() bool
	Services    *service.Tracker
	Connections *connections.Service
	Knocker     *knock.Knocker
}

const (
	// PathUnit asks a member about a service that is not tracked yet.
	PathUnit   = "/v1/service/unit"
	unitWithin = 10 * time.Second
)

// A unitAnswer is what a member says about a service.
type unitAnswer struct {
	Absent   bool     `json:"absent,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Track changes the services that the cluster tracks.
func (tk *Tracking) Track(ctx context.Context, in api.TrackRequest) (done api.Done, err error) {
	switch {
	case in.Tracked:
		done.Message = "the nodes now track " + in.Service
		done.Warnings, err = tk.surveyService(ctx, in)
	case slices.Contains(tk.Node.State().Services, in.Service):
		done.Message = "the nodes no longer track " + in.Service
	default:
		err = state.Refuse(state.CodeNotFound, "if a file has it in track_service, remove it there and run raftvip reload",
			"the cluster does not track service %.80q", in.Service)
	}
	if err != nil {
		return api.Done{}, err
	}
	return done, tk.Node.Apply(ctx, state.Command{Track: &state.TrackCommand{Service: in.Service, Tracked: in.Tracked}})
}

// surveyService asks the members about a service. It refuses one that all of them say they lack.
func (tk *Tracking) surveyService(ctx context.Context, in api.TrackRequest) (warnings []string, _ error) {
	if err := state.CheckService(in.Service); err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "%s", err)
	}
	owners := slices.DeleteFunc(tk.Node.State().SortedNodes(), func(n state.NodeRecord) bool { return n.Witness })
	api.Progress(ctx, "asking the nodes about service %s", in.Service)
	answers := wait.InParallel(owners, func(n state.NodeRecord) (out unitAnswer) {
		if err := forward.ToMember(ctx, tk.Forward, n.ID, n.Address, unitWithin, PathUnit, in, &out, tk.DescribeUnit); err != nil {
			return unitAnswer{Warnings: []string{fmt.Sprintf("cannot ask %s about service %s: %s", n.Name, in.Service, display.OneLine(err))}}
		}
		return out
	})
	if found := slices.ContainsFunc(answers, func(a unitAnswer) bool { return !a.Absent }); !found && !in.Force {
		hint := "find its name with: systemctl list-unit-files --type service; if it is installed later, run: raftvip service track --force " + in.Service
		return nil, state.Refuse(state.CodeNotFound, hint, "found the systemd service %s on no node", in.Service)
	}
	for _, a := range answers {
		for _, text := range a.Warnings {
			warnings = append(warnings, display.Clean(text))
		}
	}
	return warnings, nil
}

// DescribeUnit says what this node knows about a service.
func (tk *Tracking) DescribeUnit(ctx context.Context, in api.TrackRequest) (unitAnswer, error) {
	if err := state.CheckService(in.Service); err != nil || tk.Services == nil {
		return unitAnswer{Absent: true}, err
	}
	u, err := tk.Services.Manager.Show(ctx, in.Service)
	if errors.Is(err, service.ErrNoSystemd) {
		return unitAnswer{Absent: true, Warnings: []string{tk.Node.Self().Name + " does not run systemd, so the service counts as down there"}}, nil
	}
	return unitAnswer{Absent: u.Absent(), Warnings: u.Warnings(in.Service, tk.Node.Self().Name)}, err
}
