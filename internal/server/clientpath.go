package server

import (
	"context"
	"slices"

	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/service"
)

// awaitsMasterHook reports whether a hook may still set up the routes or the service of a standby.
func awaitsMasterHook(g health.GroupReport) bool { return g.Duties.MasterHook && !g.Owning }

// misboundSocket returns a socket of this node's tracked services that should probably be on a virtual address.
// Only doctor asks, because the NAT rules have the last word, and reading them is expensive.
func (srv *Server) misboundSocket() (service.Port, bool) {
	own := srv.reports()[srv.Node.Self().NodeID]
	if srv.Services == nil || own.NoKnock || slices.ContainsFunc(own.All(), awaitsMasterHook) {
		return service.Port{}, false
	}
	return clientpath.OffVirtual(srv.Services.Listening(), srv.file(), srv.Node.LastKnownState())
}

// addOffers suggests tracking a service that only a check watches.
func (srv *Server) addOffers(ctx context.Context, r *doctor.Report) {
	if srv.Services == nil {
		return
	}
	finder := service.Finder{Units: srv.Host.UnitsOfProcesses, Show: func(name string) (int, bool) {
		u, err := srv.Services.Manager.Show(ctx, name)
		return u.MainPID, err == nil && u.Runs() // without systemd, nothing can be tracked
	}}
	for _, o := range service.Offers(srv.file(), srv.trackedServices(), finder.ServiceOf) {
		r.Add(doctor.Finding{Check: doctor.CheckService, Node: r.Node, Result: doctor.OK, Seen: o.Gain, Do: "if you want that, run: " + o.Command})
	}
}

// addUntracked is only for doctor, because a router tracks nothing on purpose.
func (srv *Server) addUntracked(r *doctor.Report) {
	s, file := srv.Node.LastKnownState(), srv.file()
	duties := health.DutiesOf(file, s.Instances)
	tracks := len(s.Services) > 0 || s.Settings.Check != "" || s.Settings.Require != "" || duties.Checks
	// A service that a hook starts cannot be tracked, and keepalived checks the real servers of IPVS.
	managedOtherwise := duties.MasterHook || len(file.VirtualServers) > 0
	if tracks || managedOtherwise || srv.Node.Self().Witness || len(s.VirtualAddresses()) == 0 {
		return
	}
	r.Add(doctor.Finding{
		Check: doctor.CheckService, Node: r.Node, Result: doctor.Warn, Seen: "nothing is tracked, so the addresses stay on a node whose service has died",
		Do: "a router needs nothing; for a server, use raftvip set --check URL, or run: raftvip service track SERVICE",
	})
}
