package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pki"
)

const (
	// leaderWithin limits how long a command waits for a cluster that has no leader yet, such
	// as a newly created one.
	leaderWithin = 30 * time.Second
	askAgain     = 250 * time.Millisecond
)

// waitOut retries f while the cluster is not ready, and prints each new reason for waiting.
func waitOut(ctx context.Context, talk io.Writer, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	printed := ""
	for {
		err := f(ctx)
		var r *state.Refusal
		if !errors.As(err, &r) || r.Code != state.CodeNoLeader && r.Code != state.CodeNotReady && r.Code != state.CodeNotLeader {
			return err
		}
		if r.Message != printed {
			printed = r.Message
			fmt.Fprintf(talk, "%s; waiting up to %s ...\n", r.Message, leaderWithin)
		}
		select {
		case <-time.After(askAgain):
		case <-ctx.Done():
			return err
		}
	}
}

// admitted asks a member to admit this node. It retries while the cluster has no leader.
func admitted(ctx context.Context, talk io.Writer, address string, token pki.Token, external *pki.External, req cluster.JoinRequest) (got cluster.JoinAnswer, secret pki.Secret, err error) {
	err = waitOut(ctx, talk, func(ctx context.Context) error {
		req.Clock = time.Now()
		got, secret, err = cluster.Join(ctx, address, token, external, req)
		return err
	})
	return got, secret, err
}

// startService implements --now. It installs the systemd service if necessary, starts it, and
// returns when the node is a voter.
func (n *nodeFlags) startService(ctx context.Context, g *globals, data *store.DataDir, out, talk io.Writer) error {
	if !n.now {
		return nil
	}
	data.Close() // release the lock for the daemon
	if err := installMissingUnits(ctx, talk); err != nil {
		return api.WithHint(fmt.Errorf("install the systemd service: %w", err), "the data directory is ready; start the daemon with: raftvip run")
	}
	cmd := exec.CommandContext(ctx, "systemctl", "enable", "--now", "raftvip.service")
	cmd.Stdout, cmd.Stderr = out, os.Stderr
	if err := cmd.Run(); err != nil {
		return api.WithHint(fmt.Errorf("start the systemd service: %w", err), "the data directory is ready; see: journalctl -u raftvip; or start the daemon with: raftvip run")
	}
	return waitOut(ctx, talk, func(ctx context.Context) error {
		var st api.Status
		if err := g.client().Call(ctx, api.PathStatus, struct{}{}, &st); err != nil {
			return err
		}
		if waits := notYet(st); waits != "" {
			return state.Refuse(state.CodeNoLeader, `the daemon keeps trying; see "raftvip status"`, "the daemon is running, but %s", waits)
		}
		fmt.Fprintf(out, "%s runs and votes\n", st.Node.Name)
		return nil
	})
}

// notYet returns why the node is not yet a full member of its cluster, or "" if it is one.
func notYet(st api.Status) string {
	switch {
	case st.Standalone:
		return ""
	case st.Phase != "":
		return st.Phase
	case st.Cluster.Leader == "":
		return "the cluster has no leader yet"
	}
	for _, g := range st.Groups {
		if g.Voters < st.Cluster.Voters {
			return fmt.Sprintf("%d of %d voters vote in group %s yet", g.Voters, st.Cluster.Voters, g.Name)
		}
	}
	for _, n := range st.Nodes {
		if n.ID == st.Node.ID && (n.Role == "voter" || n.Role == "witness") {
			return ""
		}
	}
	return st.Node.Name + " has no vote yet"
}
