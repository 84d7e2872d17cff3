package server

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/guest"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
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
	if logqueue.Broken() {
		addEach(verdict.LogOutputLost, "the daemon could not write its last log line")
	}
	if srv.Observers != nil {
		addEach(verdict.RouteFailed, srv.Observers.Problems()...)
	}
	if !st.Standalone {
		s, file := srv.Node.LastKnownState(), srv.File.Config()
		addEach(verdict.LogFault, srv.Node.LogFault(), srv.Node.CacheFault())
		addEach(verdict.OwnAddressLost, srv.Resolver.LostAddresses()...)
		addEach(verdict.Placement, srv.Resolver.Warnings()...)
		if file.Raft.OwnershipPos == (config.Pos{}) { // otherwise the operator chose it
			addEach(verdict.OppositeOwners, oppositeOwners(*st))
		}
		if st.Cluster.Leader == "" && srv.Quorum.lost() && !hasThirdVote(st.Tiebreak) {
			found.Add(verdict.NoQuorum, "", "no quorum").Fix = noQuorumFix
		}
		srv.findMemberProblems(&found, s)
		findSecondCluster(&found, s, srv.Node.OtherClusters())
		srv.findLoops(&found, s)
		srv.findWaitingFailbacks(&found)
		srv.findLacks(&found, s)
		srv.findOnlyInFile(&found, s)
		srv.findPendingRemovals(&found, s)
		srv.findTrustProblems(&found, s)
		srv.findServiceProblems(&found, s)
		findFailoverRisks(&found, s, srv.Node.Reports())
		findPendingGroupMoves(&found, s)
		srv.findUndelivered(&found, s)
		srv.findMisdeliveries(&found, st.Groups, s)
		findIdleMasterHook(&found, st.Node.Name, file, s)
		srv.findCloudListeners(&found, s)
		findPathProblems(&found, s, srv.Reports.Seen())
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
	for _, l := range srv.Node.ReturnedNodes() {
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

// findPendingGroupMoves finds addresses that were assigned to another group but that their previous
// group has not released. That group has no owner, or its owner has not seen the change yet.
func findPendingGroupMoves(found *verdict.List, s *state.State) {
	type way struct{ from, to string }
	held := make(map[way][]netip.Addr)
	for _, in := range s.Instances {
		to := cmp.Or(in.Group, state.DefaultGroup)
		for _, a := range in.Addresses {
			if from := holderOf(s, s.Key(in, a), to); from != to {
				held[way{from, to}] = append(held[way{from, to}], a.Prefix.Addr())
			}
		}
	}
	for _, w := range slices.SortedFunc(maps.Keys(held), func(a, b way) int { return cmp.Or(cmp.Compare(a.to, b.to), cmp.Compare(a.from, b.from)) }) {
		which := held[w][0].String()
		if more := len(held[w]) - 1; more > 0 {
			which += fmt.Sprintf(" and %d more", more)
		}
		found.Add(verdict.GroupMovePending, "", "%s: moving to group %s, but group %s has not released it yet", which, w.to, w.from).Groups = []string{w.from, w.to}
	}
}

// holderOf returns the name of the group that may own an address now. to is the group that the
// address is assigned to.
func holderOf(s *state.State, key netip.Addr, to string) string {
	h, ok := s.Holders[key]
	if !ok || h.Leaving == 0 {
		return to
	}
	return cmp.Or(s.GroupName(h.Group), to)
}

// guestProblems names the agents of a cloud image that interfere with this node's addresses.
func (srv *Server) guestProblems() []doctor.Problem {
	plans := srv.Announcers.Plan()
	if len(plans) == 0 {
		return nil
	}
	routes, err := guest.GoogleRoutes()
	onLoopback := srv.File.Config().Delivered(srv.Node.LastKnownState().Instances, config.ByProvider)
	problems := guestProblems(os.DirFS("/"), srv.Platform, routes, plans, onLoopback)
	if err != nil {
		problems = append(problems, doctor.Problem{Seen: "cannot " + err.Error(), Do: "run raftvip doctor again"})
	}
	return problems
}

func guestProblems(root fs.FS, cloud machine.Platform, routes []netip.Prefix, plans []api.AnnouncerPlan, onLoopback []netip.Addr) (out []doctor.Problem) {
	named := make(map[guest.Agent]bool)
	for _, plan := range plans {
		for _, a := range plan.Request.Addresses {
			answersAnyway := slices.Contains(onLoopback, a.Address)
			if i := slices.IndexFunc(routes, func(p netip.Prefix) bool { return p.Contains(a.Address) }); i >= 0 && !answersAnyway {
				out = append(out, doctor.Problem{
					Serious: true, Seen: fmt.Sprintf("Google's guest agent has added a local route for %s, so as a standby this node answers for it wherever the guard does not reach, as for its own programs", a.Address),
					Do: fmt.Sprintf("%s; then run: ip route flush table local proto %d %s", guest.StopGoogle, guest.GoogleProtocol, routes[i]),
				})
			}
			if !inMetadata(cloud, plan.Announcer, a.Words) {
				continue
			}
			for _, agent := range guest.Agents(root, cloud, a.Device) {
				if harmless := answersAnyway && agent.OnlyAnswers(); !harmless && !named[agent] {
					named[agent] = true
					out = append(out, doctor.Problem{Interface: a.Device, Seen: fmt.Sprintf("%s configures %s by itself, and its copy can outlast a move", agent.Name, a.Address), Do: agent.Stop})
				}
			}
		}
	}
	return out
}

// inMetadata reports whether the cloud lists an address in the machine's metadata, where agents find it.
func inMetadata(cloud machine.Platform, announcer string, words []string) bool {
	if strings.HasPrefix(announcer, string(config.AnnounceProbe)+" ") {
		return cloud == machine.GoogleCloud
	}
	return len(words) > 0 && slices.Contains([]string{"private_ip", "nic_ip", "alias_ip"}, words[0])
}

// localRouteProblems names the routes that make this node answer for a virtual address as a standby. The
// guard silences them only on the address's own link, and only while it is in the kernel.
func (srv *Server) localRouteProblems() (out []doctor.Problem) {
	for _, addr := range srv.Node.LastKnownState().VirtualAddresses() {
		if route, found := srv.Host.LocalRoute(addr); found {
			out = append(out, doctor.Problem{
				Serious: true, Seen: fmt.Sprintf("a route of type local covers %s, so as a standby this node answers for it wherever the guard does not reach, as for its own programs", addr),
				Do: "remove the route from the network configuration, and run: ip route del " + route,
			})
		}
	}
	return out
}
