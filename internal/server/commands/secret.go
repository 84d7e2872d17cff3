package commands

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/wait"
)

// rotatedWithin bounds how long an operator waits for the end of a rotation.
const rotatedWithin = 35 * time.Second

// BeginRotation is the leader's part of RotateSecret.
func (tru *Trust) BeginRotation(ctx context.Context, in api.RotateRequest) (api.Rotated, error) {
	if !tru.View.DefaultRaft().Status().Leading {
		return api.Rotated{}, state.Refuse(state.CodeNotLeader, "try again", "node %s is not the leader", tru.Node.Self().Name)
	}
	tru.Changing.Lock()
	defer tru.Changing.Unlock()
	fingerprint, err := tru.Node.RotateSecret(ctx, in.Force)
	return api.Rotated{Fingerprint: fingerprint}, err
}

// RotateSecret has the leader begin a rotation, and waits for its end on this node: the
// connection to the leader is among those that a rotation replaces.
func (tru *Trust) RotateSecret(ctx context.Context, in api.RotateRequest) (api.Rotated, error) {
	ctx, cancel := context.WithTimeout(ctx, rotatedWithin)
	defer cancel()
	out, err := forward.ToLeader(ctx, tru.Forward, api.PathRotate, in, tru.BeginRotation)
	if err != nil {
		return out, err
	}
	out.SecretFile = tru.View.File().Raft.SecretFile
	for {
		waits := tru.Node.RotationWaits(out.Fingerprint)
		if waits == "" {
			return out, nil
		}
		api.Progress(ctx, "waiting for %s", waits)
		if wait.Sleep(ctx, view.SettlePoll) != nil {
			return out, state.Refuse(state.CodeUncertain, `start or remove any node that is down; the rotation then continues automatically`, "the old secret is still accepted: the rotation waits for %s", waits)
		}
	}
}
