package metrics

import (
	"cmp"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// These have the names and labels of keepalived-exporter, so that alerts and dashboards go on
// working during a migration. Only what means the same here is among them.
var (
	keepalivedUp       = metric(prometheus.GaugeValue, "keepalived_up", "Always 1 while the daemon is running.")
	keepalivedState    = metric(prometheus.GaugeValue, "keepalived_vrrp_state", "0 init, 1 backup, 2 master, 3 fault.", "iname", "intf", "vrid", "ip_address")
	keepalivedExcluded = metric(prometheus.GaugeValue, "keepalived_vrrp_excluded_state", "Like keepalived_vrrp_state, for virtual_ipaddress_excluded.", "iname", "intf", "vrid", "ip_address")
	keepalivedBecame   = metric(prometheus.CounterValue, "keepalived_become_master_total", "Times that this node became master of the instance.", "iname", "intf", "vrid")
	keepalivedReleased = metric(prometheus.CounterValue, "keepalived_release_master_total", "Times that this node stopped being master of the instance.", "iname", "intf", "vrid")
	keepalivedSent     = metric(prometheus.CounterValue, "keepalived_advertisements_sent_total", "VRRP advertisements sent.", "iname", "intf", "vrid")
	keepalivedReceived = metric(prometheus.CounterValue, "keepalived_advertisements_received_total", "VRRP advertisements received.", "iname", "intf", "vrid")
	keepalivedScript   = metric(prometheus.GaugeValue, "keepalived_script_status", "1 if the check script succeeds.", "name")
)

// An Instance is an instance in the node's file as keepalived would show it.
type Instance struct {
	File *config.Instance
	// State is keepalived's number for the instance's state.
	State int
	// Became and Left count how often this node became master and stopped being master.
	Became, Left uint64
	// VRRP is nil if the instance does not speak VRRP.
	VRRP *api.VirtualRouter
}

func putKeepalived(put putter, st api.Status, instances []Instance) {
	put(keepalivedUp, 1)
	for _, in := range instances {
		name, link, vrid := in.File.Name, in.File.Interface, strconv.Itoa(in.File.VirtualRouterID)
		put(keepalivedBecame, float64(in.Became), name, link, vrid)
		put(keepalivedReleased, float64(in.Left), name, link, vrid)
		if in.VRRP != nil {
			put(keepalivedSent, float64(in.VRRP.Sent), name, link, vrid)
			put(keepalivedReceived, float64(in.VRRP.Received), name, link, vrid)
		}
		for _, a := range in.File.Addresses {
			f := keepalivedState
			if a.Excluded {
				f = keepalivedExcluded
			}
			put(f, float64(in.State), name, cmp.Or(a.Dev, link), vrid, a.Short())
		}
	}
	for name, t := range scriptsOf(st) {
		if t.Known {
			put(keepalivedScript, truth(t.OK), name)
		}
	}
}
