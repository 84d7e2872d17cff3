package server

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
)

// This file finds the problems of sites on which a master hook directs the clients.

func isRouted(s *state.State) bool { return s.Pair.Tiebreak.Mode == state.TiebreakRouted }

// findMisdeliveries reports the groups whose owners say that clients reach only the standby.
func (srv *Server) findMisdeliveries(found *verdict.List, groups []api.Group, s *state.State) {
	reports := srv.Reports.Seen()
	for _, g := range groups {
		owner, _ := s.NodeByName(g.Owner)
		if h := reports[owner.ID]; alive(h) && slices.Contains(h.Path.Misdelivered, g.Name) {
			found.AddMisdelivery(g.Owner, g.Name)
		}
	}
}

// findIdleMasterHook reports a master hook of the default instance in a cluster without any address. No node is its master then.
func findIdleMasterHook(found *verdict.List, self string, file *config.Config, s *state.State) {
	for _, in := range file.Instances {
		if in.Attaches() && file.HasMasterHook(in) && len(s.VirtualAddresses()) == 0 {
			found.Add(verdict.HookNeverRuns, self, "%s: the master hook of vrrp_instance %s never runs, because that instance has no address", in.Pos, in.Name)
		}
	}
}
