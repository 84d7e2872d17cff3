package trust

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// The cluster secret is rotated in three steps. All members accept each other throughout.
//
//  1. Stage. The leader sends the new secret to all members, which store and accept it.
//  2. Use. A log entry names the secret, and each member signs its certificate with it.
//  3. Retire. When all have reported that, another entry makes them drop the previous secret.
//
// Any leader finishes a rotation that has reached the second step.

// Path is where a member takes the next secret.
const Path = "/peer/stage-secret"

// stageWithin limits how long a member may take to store a new secret.
const stageWithin = 10 * time.Second

// A StageRequest gives a member the next secret.
type StageRequest struct {
	Secret string `json:"secret"`
}

// A Rotation replaces the secret of all members. Its progress is in the replicated state and the keyrings.
type Rotation struct {
	Trust *Trust
	// Default is the default group, and Apply commits a command to it.
	Default *group.Group
	Apply   func(context.Context, state.Command) error
	Reports *reports.Table
	Client  *port.Client
	// Responding returns the IDs of the other members that reply now.
	Responding func(context.Context) []string
	// Believed refuses the request of a process that is fenced out.
	Believed func(context.Context) error
}

// Start starts to replace the cluster secret and returns the fingerprint of the new one. If
// a rotation is in progress, it returns that rotation's fingerprint. It works only on the leader,
// and every member must respond. forgetLost stops the attempts to inform nodes that a recovery
// declared lost.
func (r Rotation) Start(ctx context.Context, forgetLost bool) (fingerprint string, err error) {
	s := r.Default.State()
	if len(s.Lost) > 0 && !forgetLost {
		return "", state.Refuse(state.CodeNotReady, "join them again; or, if their data directories are gone for good, use --force",
			"a recovery declared %s lost; after a rotation those nodes could not learn of the recovery, and could serve the addresses too", lostNames(s))
	}
	fingerprint = s.Secret.Fingerprint
	if !s.Secret.Rotating {
		if fingerprint, err = r.beginRotation(ctx, s); err != nil {
			return "", err
		}
	}
	if len(s.Lost) > 0 {
		err = r.Apply(ctx, state.Command{ForgetLost: &struct{}{}})
	}
	return fingerprint, err
}

func lostNames(s *state.State) string {
	var names []string
	for _, l := range s.Lost {
		names = append(names, l.Name)
	}
	return strings.Join(names, ", ")
}

func (r Rotation) beginRotation(ctx context.Context, s *state.State) (fingerprint string, err error) {
	nodes, err := r.readyToRotate(ctx, s)
	if err != nil {
		return "", err
	}
	next := r.Trust.Keyring().Primary.Next()
	var staging errgroup.Group
	for _, node := range s.Nodes {
		staging.Go(func() error { return r.stageAt(ctx, node, next) })
	}
	if err := staging.Wait(); err != nil {
		return "", err
	}
	return next.Fingerprint(), r.Apply(ctx, state.Command{Rotate: &state.RotateCommand{From: s.Secret.Fingerprint, To: next.Fingerprint(), Nodes: nodes}})
}

// readyToRotate returns the IDs of all members, or refuses if one is down.
func (r Rotation) readyToRotate(ctx context.Context, s *state.State) (ids []string, err error) {
	responding := r.Responding(ctx)
	for _, node := range s.SortedNodes() {
		if node.ID != r.Trust.opts.Self && !slices.Contains(responding, node.ID) {
			return nil, state.Refuse(state.CodeNotReady, "start it, or remove it first: raftvip node remove "+node.Name,
				"%s does not answer, and a new secret would lock it out", node.Name)
		}
		ids = append(ids, node.ID)
	}
	return ids, nil
}

func (r Rotation) stageAt(ctx context.Context, node state.NodeRecord, next pki.Secret) (err error) {
	ctx, cancel := context.WithTimeout(ctx, stageWithin)
	defer cancel()
	if node.ID == r.Trust.opts.Self {
		err = r.Trust.Stage(next)
	} else {
		err = r.Client.CallNode(ctx, node.ID, node.Address, Path, StageRequest{next.Text()}, nil)
	}
	if err == nil {
		return nil
	}
	code := state.CodeNotReady
	if refused, ok := errors.AsType[*state.Refusal](err); ok && refused.Code == state.CodeNotLeader {
		code = refused.Code // the request is then retried at the next leader
	}
	return state.Refuse(code, "the secret has not changed; try again", "%s did not take the new secret: %s", node.Name, err)
}

// Handle serves Path.
func (r Rotation) Handle(ctx context.Context, in StageRequest) (any, error) {
	if err := r.Believed(ctx); err != nil {
		return nil, err
	}
	if leader, _ := r.Default.Leader(); leader != port.PeerFromContext(ctx) {
		return nil, state.Refuse(state.CodeNotLeader, "", "the node follows a different leader")
	}
	next, err := pki.ParseSecret(in.Secret)
	if err != nil {
		return nil, state.Refuse(state.CodeBadRequest, "", "%s", err)
	}
	return nil, r.Trust.Stage(next)
}

// Retire ends a rotation when no member needs the previous secret. Nodes that a recovery has
// declared lost meanwhile still need it, to learn that their epoch is over.
func (r Rotation) Retire(ctx context.Context, s *state.State) error {
	if !s.Secret.Rotating || len(s.Lost) > 0 || len(behindSecret(s, r.Reports.Relayed())) > 0 {
		return nil
	}
	return r.Apply(ctx, state.Command{Retire: &s.Secret.Fingerprint})
}

// behindSecret returns the members that have not reported the current rotation step as done. The
// age of a report does not matter, because no node goes back a step.
func behindSecret(s *state.State, seen []reports.Seen) (names []string) {
	for _, node := range s.SortedNodes() {
		if !slices.ContainsFunc(seen, func(r reports.Seen) bool {
			return r.NodeID == node.ID && r.Secret == s.Secret.Fingerprint && (s.Secret.Rotating || !r.OldSecret)
		}) {
			names = append(names, node.Name)
		}
	}
	return names
}

// Waits describes what the rotation to the given secret is waiting for. It returns "" once
// no member accepts the previous secret.
func (r Rotation) Waits(fingerprint string) string {
	s := r.Default.State()
	switch behind := behindSecret(s, r.Reports.Relayed()); {
	case s.Secret.Fingerprint != fingerprint:
		return "this node to learn of the new secret"
	case len(behind) > 0:
		return strings.Join(behind, ", ") + " to confirm"
	case s.Secret.Rotating && len(s.Lost) > 0:
		return fmt.Sprintf("your confirmation that the data directories of %s are gone: raftvip secret rotate --force", lostNames(s))
	case s.Secret.Rotating:
		return "the leader"
	}
	return ""
}

// Stage stores the next secret, and accepts it from then on.
func (t *Trust) Stage(next pki.Secret) error {
	return t.changeKeyring(func(k pki.Keyring) (pki.Keyring, error) {
		// A holder of only the previous secret must not plant one that outlives the rotation.
		if t.AcceptsOld() {
			return k, errors.New("the previous rotation has not finished yet")
		}
		return k.Stage(next)
	})
}
