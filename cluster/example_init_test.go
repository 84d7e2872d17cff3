package cluster_test

import (
	"errors"
	"log"
	"os"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// initDataDir creates a temporary data directory as "raftvip init" does. Programs in other modules
// must run that command, because they cannot create a cluster secret.
func initDataDir(name string) string {
	dir, err := os.MkdirTemp("", "raftvip-example")
	if err != nil {
		log.Fatal(err)
	}
	data, err := store.OpenDataDir(dir)
	if err != nil {
		log.Fatal(err)
	}
	secret := pki.NewSecret()
	id := store.Identity{ClusterID: secret.ClusterID(), NodeID: store.NewNodeID(name), Name: name, Origin: store.OriginInit}
	if err := errors.Join(data.Create(id, secret, store.Cache{}, nil), data.Close()); err != nil {
		log.Fatal(err)
	}
	return dir
}
