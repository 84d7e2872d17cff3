package commands

import (
	"context"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/server/view"
)

// Set changes the cluster's settings, after the nodes have tried them.
func (se *Settings) Set(ctx context.Context, in api.SetRequest) (out api.SetResult, _ error) {
	if err := se.admitSet(ctx, in); err != nil {
		return out, err
	}
	in.Set = settings.WithCloudTimeout(in.Set, se.Node.State().Settings)
	trials := se.tryEverywhere(ctx, in.Set)
	if err := refuseUntenable(in.Set, trials); err != nil && !in.Force {
		return out, err
	}
	if slices.ContainsFunc(trials, func(t trial) bool { return t.KeepsTimeout }) {
		in.Set.Timeout = nil
	}
	out, err := forward.Change(ctx, se.Forward, api.PathSet, in, forward.AsLeader(se.Forward, se.CommitSet))
	if err != nil {
		return out, err
	}
	for _, t := range trials {
		out.Warnings = append(out.Warnings, t.warnings()...)
	}
	s := se.Node.State()
	after, _ := in.Set.AppliedTo(s.Settings) // the leader has accepted them
	out.Warnings = append(out.Warnings, settings.CloudWarnings(in.Set, se.View.File().Under(after), s.Instances, s.Tiebreak)...)
	if in.Set.Cloud != nil {
		out.Warnings = append(out.Warnings, preflight.HookWarnings(se.View.File().Under(after), s.Instances)...)
	}
	here := *s // the leader has described the settings with its own file
	here.Settings = after
	if in.Set.Timeout != nil {
		here.Heartbeat.Configured = 0 // this node may not have applied the new one yet
	}
	out.Settings = se.settingsView(&here).Named(in.Set)
	if name := valueOf(in.Set.Prefer); name != "" {
		notes, warnings := se.foreseePreference(name, trials)
		out.Settings[0].Notes = append(out.Settings[0].Notes, notes...)
		out.Warnings = slices.Concat(out.Warnings, warnings, se.Transfers.unpinAll(ctx))
	}
	return out, nil
}

// admitSet runs the checks that need no trial.
func (se *Settings) admitSet(ctx context.Context, in api.SetRequest) error {
	if _, err := in.Set.AppliedTo(state.Settings{}); err != nil {
		return err
	}
	if alone := se.View.RefuseAlone(); alone != nil {
		return alone
	}
	if err := se.Forward.CatchUp(ctx); err != nil {
		return err
	}
	s, name := se.Node.State(), valueOf(in.Set.Prefer)
	switch n, _ := s.NodeByName(name); {
	case n.Witness:
		return state.Refuse(state.CodeBadRequest, "", "%s is a witness, which never owns", name)
	case n.Name != name && !in.Force:
		return view.NoNode(s, name)
	}
	return nil
}

// CommitSet is the leader's side of set.
func (se *Settings) CommitSet(ctx context.Context, in api.SetRequest) (api.SetResult, error) {
	before := se.Node.State()
	if err := se.Node.Apply(ctx, state.Command{Set: &in.Set}); err != nil {
		return api.SetResult{}, err
	}
	after := se.Node.State().Settings
	return api.SetResult{Settings: se.settingsView(se.Node.State()).Named(in.Set), Changed: after != before.Settings}, nil
}

func valueOf(setting *string) string {
	if setting == nil {
		return ""
	}
	return *setting
}
