package daemon

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/network/knock"
	"github.com/raftvip/raftvip/internal/service"
)

// openServices builds the parts that watch this node's services and the other nodes' ports.
func (d *Daemon) openServices() {
	d.services = service.New(service.Config{
		Manager: d.env.Units, Sockets: d.env.Sockets, File: d.file, Cluster: d.node,
		IsVirtual: d.isVirtual, Owning: d.ownsAddresses, BoundElsewhere: d.boundElsewhere, Changed: &d.inputs, Log: d.log,
		Returned: d.observers.ServiceReturned,
	})
	d.file.Applied.Subscribe(d.services)
	d.runners.ClusterChanged.Subscribe(d.services)
	d.knocker = knock.New(d.env.Knocks, d.knockView, &d.inputs, d.log)
	d.runners.ClusterChanged.Subscribe(d.knocker)
	d.openCards()
	d.clientPath = &clientpath.Watcher{Config: clientpath.Config{
		Host: d.env.Inspector, Cluster: d.node, DownLink: d.downLink, Misdelivered: d.tiebreak.Misdelivered, Log: d.log,
		Self: d.node.Self().NodeID, OtherLANs: d.member.Address.OtherLANs, Cards: d.surveyCards,
		Reports: d.pathReports, IsOwn: func(address string) bool { return advertise.Local(d.env.Addresses, address) },
	}}
}

func (d *Daemon) pathReports() (all []clientpath.Report) {
	for _, h := range d.runners.Seen() {
		all = append(all, h.Path)
	}
	return all
}

// boundElsewhere includes the last report of a silent member, because that is when this node must serve.
func (d *Daemon) boundElsewhere() (all []service.Bound) {
	for id, h := range d.runners.Seen() {
		for _, g := range h.All() {
			if id != d.node.Self().NodeID {
				all = append(all, g.Untracked.Bound...)
			}
		}
	}
	return all
}

func (d *Daemon) ownsAddresses() bool {
	return slices.ContainsFunc(d.runners.All(), func(t *grouprunner.Runner) bool { return t.Owner.View().Owning && len(t.State().Instances) > 0 })
}

func (d *Daemon) knockView() knock.View {
	v := knock.View{Self: d.node.Self().NodeID, Nodes: d.node.LastKnownState().Nodes, Reports: d.runners.Seen(), Groups: make(map[string][]state.Instance)}
	for _, t := range d.runners.All() {
		v.Groups[t.ID] = t.State().Instances
	}
	inDoubt := d.server.Status.Inspector.Platform != "" || d.tiebreak.FiltersARP()
	if file := d.file.Config(); inDoubt && file.UsesARP(d.node.LastKnownState().Instances) {
		everywhere, _ := netip.ParseAddrPort("0.0.0.0" + advertise.Listen(d.node.Self(), file)) // port 0 if it names a host
		v.DaemonPort = everywhere.Port()
	}
	return v
}
