package cluster_test

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/store"
)

// leastOptions returns the options that a new node cannot do without.
func leastOptions(t *testing.T) cluster.Options {
	dir := initDataDir("lb1")
	t.Cleanup(func() { os.RemoveAll(dir) })
	data, err := store.OpenDataDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { data.Close() })
	id, err := data.Identity()
	if err != nil {
		t.Fatal(err)
	}
	return cluster.Options{DataDir: data, Identity: id, Listen: "127.0.0.1:0", Advertise: "127.0.0.1:0", Heartbeat: time.Second}
}

func TestMissingOptionIsAnError(t *testing.T) {
	for want, remove := range map[string]func(*cluster.Options){
		"DataDir":   func(o *cluster.Options) { o.DataDir = nil },
		"cluster":   func(o *cluster.Options) { o.Identity = store.Identity{} },
		"Heartbeat": func(o *cluster.Options) { o.Heartbeat = 0 },
	} {
		o := leastOptions(t)
		remove(&o)
		if _, err := cluster.OpenNode(o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}

func TestRecoverNeedsRestart(t *testing.T) {
	node, err := cluster.OpenNode(leastOptions(t))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := node.Recover(t.Context(), nil, "test"); err == nil || !strings.Contains(err.Error(), "Options.Restart") {
		t.Errorf("got %v, want an error about Options.Restart", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if err := node.Run(ctx); err != nil { // closes the node
		t.Error(err)
	}
}
