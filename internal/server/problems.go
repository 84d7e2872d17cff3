package server

import (
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
)

// judge completes a status with its problems. Package verdict finds those that follow from the
// status, and judge adds those that need more.
func (srv *Server) judge(st *api.Status) {
	var found verdict.List
	addEach := func(k *verdict.Kind, texts ...string) {
		for _, text := range texts {
			if text != "" {
				found.Add(k, st.Node.Name, "%s", text)
			}
		}
	}
	if srv.Observers != nil {
		addEach(verdict.RouteFailed, srv.Observers.Problems()...)
	}
	if !st.Standalone {
		s, file := srv.Node.Known(), srv.File.Config()
		addEach(verdict.LogFault, srv.Node.LogFault(), srv.Node.Unkept())
		addEach(verdict.Placement, srv.Resolver.Warnings()...)
		if file.Raft.OwnershipPos == (config.Pos{}) { // otherwise the operator chose it
			addEach(verdict.OppositeOwners, oppositeOwners(*st))
		}
		if st.Cluster.Leader == "" && srv.Quorum.lost() && !hasThirdVote(st.Tiebreak) {
			found.Add(verdict.NoQuorum, "", "no quorum").Fix = noQuorumFix
		}
		srv.findMemberProblems(&found, s)
		srv.findTrustProblems(&found, s)
		srv.findServiceProblems(&found, s)
		findFailoverRisks(&found, s, srv.Node.Reports())
		findPendingGroupMoves(&found, s)
		findIgnoredARP(&found, st.Node.Name, srv.Platform, onlyByARP(file, s.Instances))
	}
	verdict.Judge(st, time.Now(), found)
}

// findMemberProblems finds members with a wrong clock or an older version, and lost ones that are back.
func (srv *Server) findMemberProblems(found *verdict.List, s *state.State) {
	for _, n := range s.SortedNodes() {
		if err := srv.Node.ClockFault(n.ID); err != nil {
			found.Add(verdict.ClockRefused, n.Name, "cannot open new connections to %s: %s", n.Name, err)
		}
	}
	for _, r := range srv.Node.Reports() {
		if n, ok := s.Nodes[r.NodeID]; ok && max(r.Level, 1) < state.FeatureLevel {
			found.Add(verdict.OlderVersion, n.Name, "%s runs an older raftvip: the cluster stays at feature level %d until that node is upgraded", n.Name, s.FeatureLevel())
		}
	}
	for _, l := range srv.Node.Returned() {
		found.Add(verdict.LostNodeBack, l.Name, "%s at %s is back, but the cluster was recovered without it, so it cannot vote or own addresses", l.Name, l.Address)
	}
}

// oppositeOwners warns if the priorities prefer different nodes for different instances, although
// one node owns all instances.
func oppositeOwners(st api.Status) string {
	if len(st.Groups) != 1 {
		return ""
	}
	var names []string
	named := make(map[string]bool)
	var wants []config.Preference
	for _, n := range st.Nodes {
		want := config.Preference{Node: n.Name, Priorities: map[string]int{}}
		for _, in := range n.Checks {
			want.Priorities[in.Name] = in.Base
			if !named[in.Name] {
				names, named[in.Name] = append(names, in.Name), true
			}
		}
		if len(n.Checks) > 0 { // else a witness, or not known
			wants = append(wants, want)
		}
	}
	return config.Opposite(wants, names)
}
