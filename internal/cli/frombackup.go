package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// recoverFromBackup begins a cluster from a file, in the data directory of a daemon that
// does not run.
func recoverFromBackup(cmd *cobra.Command, g *globals, n *nodeFlags, file string, iKnow []string) error {
	b, err := readBackup(file)
	if err != nil {
		return err
	}
	c, err := g.settings().LoadIncomplete() // an earlier try may have restored a file whose scripts are missing
	if err != nil {
		return err
	}
	data, err := store.OpenDataDir(c.Raft.DataDir)
	if err != nil {
		if errors.Is(err, store.ErrDataDirInUse) {
			err = api.WithHint(err, `only if "raftvip status" shows that no client is served, stop the daemon first: systemctl stop raftvip`)
		}
		return err
	}
	defer data.Close()
	old, err := data.Identity()
	if errors.Is(err, store.ErrDamaged) {
		return api.WithHint(err, "move the data directory away, and repeat the command")
	} else if err != nil && !errors.Is(err, store.ErrEmptyDataDir) {
		return err
	}
	if n.name == "" {
		n.name = c.Raft.NodeID
		if old.ClusterID == b.ClusterID {
			n.name = old.Name
		}
	}
	if err := state.CheckName(n.name); err != nil {
		return usageError{err}
	}
	secret, known, err := secretFor(b, data, c)
	if err != nil {
		return err
	}
	s := b.Default().State
	w := cmd.ErrOrStderr()
	refuseRunning := func() error {
		if !known {
			return nil // no member would answer
		}
		fmt.Fprintln(w, "checking whether any member in the backup is still running ...")
		if alive := answering(cmd.Context(), s, secret); len(alive) > 0 {
			return api.WithHint(fmt.Errorf("the cluster of the backup is still running: %s", strings.Join(alive, ", ")),
				"join it (raftvip join), recover it on one of those nodes (raftvip recover), or stop those daemons first")
		}
		return nil
	}
	if err := refuseRunning(); err != nil {
		return err
	}
	fmt.Fprintf(w, `
%s: backup of cluster %s, made on %s %s

%s will restart the cluster from this backup, and own its %s. Changes made after the
backup are lost. The members in the backup (%s) are removed from the cluster.

THIS IS WRONG while any of them is running: two machines would serve the addresses.
`, file, b.ClusterID, b.Node, ago(time.Now(), b.Made), n.name, display.Count(len(s.VirtualAddresses()), "address"), strings.Join(s.NodeNames(), ", "))
	if !known {
		fmt.Fprintln(w, "\nwarning: this node does not have the cluster's secret. The cluster gets a new secret and a new ID, and its\njoin tokens become invalid. Former members that come back NEVER LEARN of this recovery: keep them off, or\nclear their data directories.")
	}
	if inUse := s.Secret.Fingerprint; known && inUse != "" && inUse != secret.Fingerprint() {
		fmt.Fprintln(w, "\nwarning: this node's secret differs from the one in use when the backup was made. Unless it is the newest\nsecret, former members that come back NEVER LEARN of this recovery: keep them off, or clear their data directories.")
	}
	fmt.Fprintln(w)
	if len(iKnow) == 0 {
		if err := confirm(cmd, []string{n.name}); err != nil {
			return err
		}
		if err := refuseRunning(); err != nil { // a member may have booted while the prompt was open
			return err
		}
	} else if len(iKnow) != 1 || iKnow[0] != n.name {
		return usageError{fmt.Errorf("recover: --i-know %s: with --from-backup the only survivor is this node, %s", strings.Join(iKnow, ","), n.name)}
	}

	id := store.Identity{NodeID: store.NewNodeID(n.name), Name: n.name, Advertise: n.advertise, Witness: c.Raft.Witness, Listen: old.Listen}
	virtual := append(placement.FileAddresses(c), s.VirtualAddresses()...)
	id.Chosen, err = advertise.Address(advertise.Linux{}, id, c, nil, virtual)
	if err != nil {
		return err
	}
	epoch, err := newestEpoch(s, data, old, b.ClusterID)
	if err != nil {
		return err
	}
	before, err := cluster.BeginEpoch(data, id, pki.Keyring{Primary: secret}, []*backup.Backup{b}, state.Renewal{
		Epoch: epoch.Next(), At: time.Now().UTC(), ClusterID: secret.ClusterID(),
		Nodes:  []state.NodeRecord{{ID: id.NodeID, Name: id.Name, Address: id.Chosen, Witness: id.Witness}},
		Reason: fmt.Sprintf("recovered on %s from a backup of %s", n.name, display.UTC(b.Made)),
	}, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	// It takes the place of what is there when the directory is opened again.
	if err := data.Close(); err != nil {
		return err
	}
	again, err := store.OpenDataDir(c.Raft.DataDir)
	if err != nil {
		return err
	}
	defer again.Close()
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "cluster %s: first node %s at %s, data in %s\n", secret.ClusterID(), id.Name, id.Chosen, again.Path())
	if old.NodeID != "" {
		fmt.Fprintf(out, "the previous contents of the data directory are in %s\n", before)
	}
	r := restoration{out: out, talk: w, backup: b, own: c, id: g.configID, path: cmp.Or(g.settings().ConfigPath, configfile.DefaultConfigPath), dataDir: again.Path()}
	restored, err := r.run()
	if err != nil {
		return api.WithHint(fmt.Errorf("restore the configuration: %w", err), "the data directory is ready; write the configuration file, then start the daemon")
	}
	if restored != nil {
		defer r.warnOfGaps(restored) // last, because a gap can keep the addresses down
	}
	if !n.now {
		fmt.Fprintf(out, "\nStart it here:\n\n    raftvip run            (or: systemctl enable --now raftvip)\n")
	}
	return n.startService(cmd.Context(), g, again, out, w)
}

func readBackup(path string) (*backup.Backup, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, backup.MaxSize+1))
	if err != nil {
		return nil, fmt.Errorf("read backup: %w", err)
	}
	b, err := backup.Decode(data)
	if errors.Is(err, backup.ErrNewer) {
		err = api.WithHint(err, "install the version of raftvip that wrote the backup, or a newer one")
	} else if err != nil {
		err = api.WithHint(err, "nothing was changed; copy the whole file again, or name another one that raftvip backup has written")
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be used: %w", path, err)
	}
	return b, nil
}

// secretFor finds the newest secret of the backup's cluster: in the file, in the data directory,
// or by secret_file. Without one the cluster gets a new one, and known is false.
func secretFor(b *backup.Backup, data *store.DataDir, c *config.Config) (secret pki.Secret, known bool, err error) {
	consider := func(s pki.Secret, err error) {
		if err == nil && s.ClusterID() == b.ClusterID && (!known || s.Generation() > secret.Generation()) {
			secret, known = s, true
		}
	}
	consider(pki.ParseSecret(b.Secret))
	consider(data.Secret())
	fresh := pki.NewSecret()
	if c.Raft.SecretFile != "" {
		fresh, err = preflight.ReadSecretFile(c.Raft.SecretFile)
		consider(fresh, err)
	}
	if known {
		return secret, true, nil
	}
	return fresh, false, err
}

// answering says which members of a state answer, and where.
func answering(ctx context.Context, s *state.State, secret pki.Secret) (alive []string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var mu sync.Mutex
	var asked sync.WaitGroup
	for _, node := range s.SortedNodes() {
		asked.Go(func() {
			h, err := cluster.Ask(ctx, node.Address, secret, nil, store.NewNodeID("recover"))
			if errors.Is(err, pki.ErrOtherSecret) || pki.Refused(err) {
				h.Name = node.Name // it runs, with a rotated secret or a tls block
			} else if err != nil {
				return // gone, or another cluster's
			}
			mu.Lock()
			defer mu.Unlock()
			alive = append(alive, fmt.Sprintf("%s answers at %s", h.Name, node.Address))
		})
	}
	asked.Wait()
	return alive
}

// newestEpoch is the newest that is known here of the cluster.
func newestEpoch(s *state.State, data *store.DataDir, old store.Identity, clusterID string) (identity.Recovery, error) {
	newest := s.Epoch
	if old.ClusterID != clusterID {
		return newest, nil
	}
	if newest.Before(old.Epoch) {
		newest = old.Epoch
	}
	successor, err := data.Successor()
	if err == nil && successor != nil && newest.Before(successor.Epoch) {
		newest = successor.Epoch
	}
	return newest, err
}
