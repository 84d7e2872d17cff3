package daemon

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// ownIdentity reads this node's identity. If there is none, it creates one from peers and
// secret_file in the configuration.
func ownIdentity(data *store.DataDir, c *config.Config, log *slog.Logger) (store.Identity, error) {
	id, err := data.Identity()
	if err == nil {
		secret, err := data.Secret()
		if err != nil {
			return id, err
		}
		if c.Raft.SecretFile != "" {
			configured, err := preflight.ReadSecretFile(c.Raft.SecretFile)
			if err != nil {
				log.Warn("cannot compare secret_file with this node's secret; continuing with the node's secret", "error", err)
				return id, nil
			}
			if configured.ClusterID() != id.ClusterID {
				return id, api.WithHint(
					fmt.Errorf("%w: data directory %s belongs to cluster %s, but secret_file %s to cluster %s", errOtherSecret, data.Path(), id.ClusterID, c.Raft.SecretFile, configured.ClusterID()),
					"use the secret of this node's cluster, or move the data directory away to make this machine a new node of the other cluster")
			}
			if !id.HasLog && configured.Generation() > secret.Generation() {
				// The node was made from a secret_file that was out of date, and could not join with it.
				return id, data.WriteKeyring(pki.Keyring{Primary: configured})
			}
		}
		return id, nil
	}
	if !errors.Is(err, store.ErrEmptyDataDir) {
		return id, err
	}
	if len(c.Raft.Peers) == 0 || c.Raft.SecretFile == "" {
		return id, api.WithHint(err,
			`create a cluster with "raftvip init", join one with "raftvip join HOST --token-file FILE", or set peers and secret_file in the raft block`)
	}
	secret, err := preflight.ReadSecretFile(c.Raft.SecretFile)
	if err != nil {
		return id, err
	}
	if err := state.CheckName(c.Raft.NodeID); err != nil {
		return id, err
	}
	id = store.Identity{
		ClusterID: secret.ClusterID(), NodeID: store.NewNodeID(c.Raft.NodeID), Name: c.Raft.NodeID,
		Witness: c.Raft.Witness, Origin: store.OriginPeers,
	}
	return id, data.Create(id, secret, store.Cache{}, nil)
}
