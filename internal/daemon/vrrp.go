package daemon

import (
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/vip"
)

// openPlain makes the routers of the instances with "vrrp only".
func (d *Daemon) openPlain() {
	d.plain = vrrp.NewPlain(vrrp.PlainConfig{
		Log: d.log, File: d.file.Config, Report: d.checks.Report, Claimed: d.claimed, Place: d.resolver.ResolveVRRPOnly,
		Keeper: vip.NewKeeper(vip.KeeperConfig{
			Host: d.kernel.Links.Beside(d.kernel.Host), Announcer: d.kernel.Announcer, Logger: d.log, Journal: d.kernel.Journal,
			Lifetime: vrrp.PlainLifetime, Traffic: d.kernel.Hearing,
		}),
		IsVirtual: d.isVirtual, Changed: &d.snapshots,
	})
	d.inputs.Subscribe(d.plain)
}

// claimed says why the cluster controls an instance that has "vrrp only", or returns "".
func (d *Daemon) claimed(in *config.Instance) string {
	if d.node == nil {
		return ""
	}
	return vrrp.Claimed(d.node.State(), in)
}
