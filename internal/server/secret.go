package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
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
	out.SecretFile = srv.File.Config().Raft.SecretFile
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

// findTrustProblems say what an operator has to do about the secret and the certificate.
func (srv *Server) findTrustProblems(found *verdict.List, s *state.State) {
	here := srv.Node.Self().Name
	if s.Secret.Rotating {
		if waits := srv.Node.RotationWaits(s.Secret.Fingerprint); waits != "" {
			found.Add(verdict.RotationPending, "", "the old secret is still accepted, and no node can join: the rotation waits for %s", waits)
		}
	}
	if path, secret := srv.File.Config().Raft.SecretFile, srv.Node.Secret(); path != "" && secret.Generation() > 0 {
		if written, err := pki.ReadSecretFile(path); err == nil && written != secret {
			found.Add(verdict.SecretFileStale, here, "secret_file is out of date, so this node could not rejoin after losing its data directory").Fix = hint.Run("to update it, in a root shell, run", "raftvip secret show > "+path)
		}
	}
	own, now := srv.Node.External(), time.Now()
	expiry := pki.Overdue(own, now)
	if err := own.Check(here, now); err != nil && !expiry.Refused {
		found.Add(verdict.CertInvalid, here, "the certificate of %s is not valid (%s)", here, err)
	}
	findExpiry(found, here, expiry, now)
	reports := srv.Reports.Seen()
	for _, n := range s.SortedNodes() {
		if n.Name != here {
			findExpiry(found, n.Name, reports[n.ID].Certificate, now)
		}
	}
}

func findExpiry(found *verdict.List, node string, e pki.Expiry, now time.Time) {
	what := "the certificate of " + node
	if e.Authority {
		what = "the certificate authority of " + node
	}
	switch {
	case e.At.IsZero():
	case e.Refused:
		found.Add(verdict.CertInvalid, node, "%s is not valid after %s, so that node can open no new connection", what, display.UTC(e.At))
	case now.After(e.At):
		found.Add(verdict.CertExpiring, node, "%s expired at %s", what, display.UTC(e.At))
	default:
		found.Add(verdict.CertExpiring, node, "%s expires at %s", what, display.UTC(e.At))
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
