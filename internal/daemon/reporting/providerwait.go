package reporting

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/wait"
)

// awaitProvider waits until a provider that selects the machine has confirmed a move away from a stopping daemon. That
// daemon demotes nothing before then, so its database still confirms writes, which only a replica would receive.
func (o *Observers) awaitProvider(ctx context.Context, t takeover, instances []state.Instance) {
	file := o.File()
	addresses := file.Delivered(instances, config.ByProvider)
	unconfirmed := func(ip netip.Addr) bool {
		return !slices.ContainsFunc(o.Announcers.Status(), func(a api.Announcer) bool {
			return a.Wanted && a.Here && !a.Settling && slices.Contains(a.Addresses, ip)
		})
	}
	if !slices.ContainsFunc(addresses, unconfirmed) {
		return
	}
	limit := file.CloudTimeout(instances)
	o.Log.Info("hooks wait until the cloud provider confirms the move", "group", t.name, "limit", limit)
	for slices.ContainsFunc(addresses, unconfirmed) && wait.Sleep(ctx, releasePoll) == nil {
		if time.Since(t.at) >= limit {
			o.Log.Warn("hooks start although the cloud provider has not confirmed the move", "group", t.name, "hint", "if its moves take longer, raise timeout in the cloud block")
			return
		}
	}
}

// ServiceReturned demotes a database that was down when notify_backup ran. It returns as a primary, and confirms
// writes while a provider still delivers to this machine. It does not block.
func (o *Observers) ServiceReturned(name string, down time.Time) {
	if settings.IsProxy(name) {
		down = time.Time{}
	}
	if slices.ContainsFunc(o.Announcers.Status(), func(a api.Announcer) bool { return a.ByProvider }) {
		o.Hooks.RepeatBackup(down)
	}
}
