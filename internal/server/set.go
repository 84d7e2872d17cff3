package server

import (
	"context"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/settings"
)

// set changes the cluster's settings, after the nodes have tried them.
func (srv *Server) set(ctx context.Context, in api.SetRequest) (out api.SetResult, _ error) {
	if err := srv.admitSet(ctx, in); err != nil {
		return out, err
	}
	in.Set = settings.WithCloudTimeout(in.Set, srv.Node.State().Settings)
	trials := srv.tryEverywhere(ctx, in.Set)
	if err := refuseUntenable(in.Set, trials); err != nil && !in.Force {
		return out, err
	}
	if slices.ContainsFunc(trials, func(t trial) bool { return t.KeepsTimeout }) {
		in.Set.Timeout = nil
	}
	out, err := askChange(ctx, srv, api.PathSet, in, asLeader(srv, srv.commitSet))
	if err != nil {
		return out, err
	}
	for _, t := range trials {
		out.Warnings = append(out.Warnings, t.warnings()...)
	}
	s := srv.Node.State()
	after, _ := in.Set.AppliedTo(s.Settings) // the leader has accepted them
	out.Warnings = append(out.Warnings, settings.CloudWarnings(in.Set, srv.file().Under(after), s.Instances, s.Tiebreak)...)
	if in.Set.Cloud != nil {
		out.Warnings = append(out.Warnings, HookWarnings(srv.file().Under(after), s.Instances)...)
	}
	here := *s // the leader has described the settings with its own file
	here.Settings = after
	if in.Set.Timeout != nil {
		here.Heartbeat.Configured = 0 // this node may not have applied the new one yet
	}
	out.Settings = srv.settingsView(&here).Named(in.Set)
	if name := valueOf(in.Set.Prefer); name != "" {
		notes, warnings := srv.foreseePreference(name, trials)
		out.Settings[0].Notes = append(out.Settings[0].Notes, notes...)
		out.Warnings = slices.Concat(out.Warnings, warnings, srv.unpinAll(ctx))
	}
	return out, nil
}

// admitSet runs the checks that need no trial.
func (srv *Server) admitSet(ctx context.Context, in api.SetRequest) error {
	if _, err := in.Set.AppliedTo(state.Settings{}); err != nil {
		return err
	}
	if alone := srv.refuseAlone(); alone != nil {
		return alone
	}
	if err := srv.CatchUp(ctx); err != nil {
		return err
	}
	s, name := srv.Node.State(), valueOf(in.Set.Prefer)
	switch n, _ := s.NodeByName(name); {
	case n.Witness:
		return state.Refuse(state.CodeBadRequest, "", "%s is a witness, which never owns", name)
	case n.Name != name && !in.Force:
		return noNode(s, name)
	}
	return nil
}

// commitSet is the leader's side of set.
func (srv *Server) commitSet(ctx context.Context, in api.SetRequest) (api.SetResult, error) {
	before := srv.Node.State()
	if err := srv.Node.Apply(ctx, state.Command{Set: &in.Set}); err != nil {
		return api.SetResult{}, err
	}
	after := srv.Node.State().Settings
	return api.SetResult{Settings: srv.settingsView(srv.Node.State()).Named(in.Set), Changed: after != before.Settings}, nil
}

func valueOf(setting *string) string {
	if setting == nil {
		return ""
	}
	return *setting
}
