package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// rotatedWithin bounds how long an operator waits for the end of a rotation.
const rotatedWithin = 35 * time.Second

// beginRotation is the leader's part of rotateSecret.
func (srv *Server) beginRotation(ctx context.Context, in api.RotateRequest) (api.Rotated, error) {
	if !srv.defaultRaft().Status().Leading {
		return api.Rotated{}, state.Refuse(state.CodeNotLeader, "try again", "node %s is not the leader", srv.Node.Self().Name)
	}
	srv.changing.Lock()
	defer srv.changing.Unlock()
	fingerprint, err := srv.Node.RotateSecret(ctx, in.Force)
	return api.Rotated{Fingerprint: fingerprint}, err
}

// rotateSecret has the leader begin a rotation, and waits for its end on this node: the
// connection to the leader is among those that a rotation replaces.
func (srv *Server) rotateSecret(ctx context.Context, in api.RotateRequest) (api.Rotated, error) {
	ctx, cancel := context.WithTimeout(ctx, rotatedWithin)
	defer cancel()
	out, err := askLeader(ctx, srv, api.PathRotate, in, srv.beginRotation)
	if err != nil {
		return out, err
	}
	out.SecretFile = srv.file().Raft.SecretFile
	for {
		waits := srv.Node.RotationWaits(out.Fingerprint)
		if waits == "" {
			return out, nil
		}
		api.Progress(ctx, "waiting for %s", waits)
		if wait.Sleep(ctx, settlePoll) != nil {
			return out, state.Refuse(state.CodeUncertain, `start or remove any node that is down; the rotation then continues automatically`, "the old secret is still accepted: the rotation waits for %s", waits)
		}
	}
}

// LoadTLS reads the files of a tls block, and checks that they are good now for the node of
// that name. It returns nil without a block.
func LoadTLS(files config.TLS, name string) (*pki.External, error) {
	e, err := pki.LoadExternal(files.CA, files.Cert, files.Key)
	if err == nil {
		err = e.Check(name, time.Now())
	}
	if err != nil {
		return nil, api.WithHint(fmt.Errorf("tls: %w", err), "cert must be valid, signed by ca and issued for the name "+name+", and key must have mode 600; see docs/security.md")
	}
	return e, nil
}

// ReadSecretFile reads the secret_file of a configuration; its errors say what to do.
func ReadSecretFile(path string) (pki.Secret, error) {
	secret, err := pki.ReadSecretFile(path)
	switch {
	case err == nil:
		return secret, nil
	case errors.Is(err, pki.ErrOpenPermissions):
		return secret, api.WithHint(err, "chmod 600 "+path)
	case errors.Is(err, fs.ErrPermission):
		return secret, err
	}
	return secret, api.WithHint(err, "copy the file from another node or, on the first node, create it with: raftvip secret new "+path)
}
