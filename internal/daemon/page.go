package daemon

import (
	"context"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/wait"
)

// servePage keeps the status page at the address that the file or the cluster names, until ctx ends.
func (d *Daemon) servePage(ctx context.Context) {
	changed := make(wait.Token, 1)
	d.file.Applied.Subscribe(changed)
	if d.node != nil {
		d.runners.ClusterChanged.Subscribe(changed)
	}
	for ctx.Err() == nil {
		address := d.pageAddress()
		serving, stop := context.WithCancel(ctx)
		var server sync.WaitGroup
		server.Go(func() { d.observers.ServePage(serving, address, d.env.Network.ListenPage) })
		for ctx.Err() == nil && d.pageAddress() == address {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		stop()
		server.Wait()
	}
}

func (d *Daemon) pageAddress() string {
	var cluster state.Settings
	var advertised string
	if d.node != nil && !d.kernel.Witness() { // a witness often stands in another network
		cluster, advertised = d.node.LastKnownState().Settings, d.node.Advertise()
	}
	return settings.Node{Cluster: cluster, File: d.file.Config()}.PageAt(advertised)
}
