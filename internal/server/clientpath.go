package server

import (
	"context"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/service"
)

// This file finds signs that clients may be unserved while the cluster is healthy. All are guesses, and so warnings.

func findPathProblems(found *verdict.List, s *state.State, reports map[string]health.Seen) {
	live := slices.DeleteFunc(s.SortedNodes(), func(n state.NodeRecord) bool { return !alive(reports[n.ID]) })
	findDifferentLANs(found, s, live, reports)
	findDetours(found, s, live, reports)
	findSplitVotes(found, s, reports)
	for _, n := range live {
		h := reports[n.ID]
		for _, loss := range h.Path.Losses {
			if other, member := s.Nodes[loss.Node]; member {
				found.Add(verdict.PacketLoss, n.Name, "the network between %s and %s loses about %d%% of the heartbeats, so clients may lose packets too", n.Name, other.Name, loss.Percent)
			}
		}
		if slices.ContainsFunc(h.All(), awaitsMasterHook) {
			continue
		}
		if hasVirtualRoutes := slices.ContainsFunc(h.All(), func(g health.GroupReport) bool { return g.Duties.Routes }); !hasVirtualRoutes {
			findMissingRoutes(found, n, live, reports)
		}
	}
}

// awaitsMasterHook reports whether a hook may still set up the routes or the service of a standby.
func awaitsMasterHook(g health.GroupReport) bool { return g.Duties.MasterHook && !g.Owning }

// findMissingRoutes compares a node with the others, because a network without a router needs no default route.
func findMissingRoutes(found *verdict.List, n state.NodeRecord, live []state.NodeRecord, reports map[string]health.Seen) {
	for _, route := range reports[n.ID].Path.Routes {
		other := slices.IndexFunc(live, func(o state.NodeRecord) bool {
			return slices.Contains(reports[o.ID].Path.Routes, clientpath.DefaultRoute{IPv6: route.IPv6})
		})
		if !route.Missing || other < 0 {
			continue
		}
		version := "4"
		if route.IPv6 {
			version = "6"
		}
		p := found.Add(verdict.NoDefaultRoute, n.Name, "%s has no IPv%s default route, although %s has one, so its replies may not reach other subnets", n.Name, version, live[other].Name)
		p.Fix = hint.Say("restore the route on %s", n.Name).Run("to compare the nodes, run on both", "ip -"+version+" route show default")
	}
}

// misboundSocket returns a socket of this node's tracked services that should probably be on a virtual address.
// Only doctor asks, because the NAT rules have the last word, and reading them is expensive.
func (srv *Server) misboundSocket() (service.Port, bool) {
	own := srv.Reports.Seen()[srv.Node.Self().NodeID]
	if srv.Services == nil || own.NoKnock || slices.ContainsFunc(own.All(), awaitsMasterHook) {
		return service.Port{}, false
	}
	return clientpath.OffVirtual(srv.Services.Listening(), srv.File.Config(), srv.Node.LastKnownState())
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
	for _, o := range service.Offers(srv.File.Config(), srv.trackedServices(), finder.ServiceOf) {
		r.Add(doctor.Finding{Check: doctor.CheckService, Node: r.Node, Result: doctor.OK, Seen: o.Gain, Do: "if you want that, run: " + o.Command})
	}
}

// addUntracked is only for doctor, because a router tracks nothing on purpose.
func (srv *Server) addUntracked(r *doctor.Report) {
	s, file := srv.Node.LastKnownState(), srv.File.Config()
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
