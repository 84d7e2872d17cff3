package server

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/node/health"
)

// findLacks reports each node whose file lacks what another node runs for an address.
func (srv *Server) findLacks(found *verdict.List, s *state.State) {
	all, groups := srv.Reports.Seen(), srv.Daemon.Groups()
	for _, n := range s.SortedNodes() {
		var lack health.Lack
		var in []string
		for _, t := range groups {
			if l := health.LackOf(s, n.ID, health.In(t.ID, all)); l.Instance != "" && !s.Drained(n, t.ID) {
				lack, in = l, append(in, t.Name)
			}
		}
		if len(in) == 0 {
			continue
		}
		p := found.Add(verdict.FileLacks, n.Name, "the file of %s lacks %s", n.Name, lack)
		p.Groups = in
		p.Fix = fmt.Sprintf("copy %s of %s to /etc/raftvip/raftvip.conf on %s, with its scripts; adapt the priority, then run there: raftvip reload",
			lack.File, lack.Node, n.Name)
	}
}
