package daemon

import (
	"context"
	"net/netip"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/wait"
)

// admitDirectServices tells the guard for which services this node may be a real server, until ctx ends.
func (d *Daemon) admitDirectServices(ctx context.Context) {
	reloaded := make(wait.Token, 1)
	d.file.Applied.Subscribe(reloaded)
	for {
		changed, file := d.node.Changed(), d.file.Config()
		var virtual []netip.Addr
		if len(file.Balanced) > 0 {
			virtual = append(placement.FileAddresses(file), d.node.LastKnownState().VirtualAddresses()...)
		}
		if err := d.kernel.Admit(file.DirectServices(virtual)); err != nil {
			d.log.Warn("configuration", "reason", err)
		}
		select {
		case <-changed:
		case <-reloaded:
		case <-ctx.Done():
			return
		}
	}
}
