package daemon

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/server"
)

// ownIdentity reads who this node is, or makes it somebody from the peers and
// secret_file of its configuration.
func ownIdentity(data *store.DataDir, c *config.Config, log *slog.Logger) (store.Identity, error) {
	id, err := data.Identity()
	if err == nil {
		secret, err := data.Secret()
		if err != nil {
			return id, err
		}
		if c.Raft.SecretFile != "" {
			configured, err := server.ReadSecretFile(c.Raft.SecretFile)
			if err != nil {
				log.Warn("the secret file cannot be compared with that of this node, which goes on", "error", err)
				return id, nil
			}
			if configured.ClusterID() != id.ClusterID {
				return id, api.WithHint(
					fmt.Errorf("%w: data dir %s belongs to cluster %s, but secret_file %s to cluster %s", errOtherSecret, data.Path(), id.ClusterID, c.Raft.SecretFile, configured.ClusterID()),
					"use the secret of the node's own cluster, or move the data dir away to make this a new node of the other one")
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
			`found a cluster with "raftvip init", enter one with "raftvip join HOST --token-file FILE", or give peers and secret_file in the raft block`)
	}
	secret, err := server.ReadSecretFile(c.Raft.SecretFile)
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
