package server

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

// aliveAge is the age up to which a report says that its node is alive.
const aliveAge = 3 * time.Second

// Status gathers everything this node knows, and asks the leader who owns.
func (srv *Server) Status(ctx context.Context) api.Status {
	return srv.status(func(t GroupView) ownershipView { return srv.viewOwnership(ctx, t) }, func() map[string]bool { return srv.probeSilent(ctx) })
}

// StatusHere is Status without requests to other nodes, for callers that poll often.
func (srv *Server) StatusHere() api.Status {
	if srv.Node == nil {
		return srv.StandaloneStatus()
	}
	return srv.status(func(t GroupView) ownershipView { return srv.viewNow(t, t.Group.Status(), notAsked) }, func() map[string]bool { return nil })
}

// status builds the status. viewOf finds each group's owner, and ask probes the silent members.
func (srv *Server) status(viewOf func(GroupView) ownershipView, ask func() map[string]bool) api.Status {
	shown := srv.shownGroups()
	var answers map[string]bool
	var asked sync.WaitGroup
	asked.Go(func() { answers = ask() })
	views := wait.InParallel(shown, viewOf)
	base := srv.defaultGroup()
	s := srv.Node.LastKnownState()
	standing := base.Group.Status()
	seen := views[0]
	if shown[0].ID != base.ID {
		seen = viewOf(base)
	}
	self := srv.Node.Self()
	st := api.Status{
		API: api.Version, Program: srv.Program, Phase: srv.Node.Phase(), Removal: srv.Node.Removal(),
		Node:    api.Self{Name: self.Name, ID: self.NodeID, Address: srv.Node.Advertise(), Started: srv.Started.Format(time.RFC3339)},
		Cluster: srv.clusterStatus(s, standing, seen),
		Guard:   srv.guardStatus(),
		Config:  srv.File.Status(),
	}
	st.Tiebreak = srv.tiebreak()
	reports := srv.reports()
	for i, t := range shown {
		st.Groups = append(st.Groups, srv.groupStatus(t, views[i], reports))
	}
	asked.Wait()
	// Only the default group's view has address faults, and they cover all groups.
	st.Groups[0].Troubles = seen.addressFaults
	st.Nodes = srv.nodeStatus(s, standing, st.Groups, answers)
	problemsFirst(st.Groups)
	st.VRRP, st.Hooks, st.Announcers = srv.virtualRouters(), srv.hooks(), srv.Announcers.Status()
	st.Findings = srv.Node.Findings()
	addDiskHealth(st.Nodes, srv.Node.Reports())
	srv.addHeartbeatPaths(st.Nodes)
	st.Cluster.Tolerates = srv.tolerates(st, seen.silent)
	srv.judge(&st)
	forgetChecksOfAbsent(&st)
	return st
}

// forgetChecksOfAbsent removes what the silent and the stopped nodes reported last, which would pass for their present state.
func forgetChecksOfAbsent(st *api.Status) {
	for i, n := range st.Nodes {
		t := st.Tiebreak
		isOff := t != nil && t.Away != nil && t.Away.Name == n.Name && !t.Away.Runs
		if n.Alive && !isOff {
			continue
		}
		n.Checks, n.Arithmetic, n.Services, n.Ports = nil, "", nil, nil
		st.Nodes[i] = n
		for _, g := range st.Groups {
			if k := slices.IndexFunc(g.Nodes, func(in api.GroupNode) bool { return in.Name == n.Name }); k >= 0 {
				g.Nodes[k].Arithmetic, g.Nodes[k].Services, g.Nodes[k].Ports = "", nil, nil
			}
		}
	}
}

// probeSilent checks which members without a recent report still answer. Reports go through the
// leader, and there may be no leader.
func (srv *Server) probeSilent(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, askOwnerWithin)
	defer cancel()
	reports := srv.reports()
	return srv.Node.Probe(ctx, func(id string) bool { return !alive(reports[id]) })
}

func (srv *Server) clusterStatus(s *state.State, standing group.Status, seen ownershipView) api.Cluster {
	c := api.Cluster{
		ID: srv.Node.Self().ClusterID, Term: standing.Term, Version: s.Version,
		HeartbeatTimeout: s.Heartbeat.Current.Seconds(), Reachable: seen.reachable, Silent: seen.silent, Epoch: s.Epoch.Number, FeatureLevel: s.FeatureLevel(),
		Heartbeat: explainHeartbeat(s, srv.Node.Reports(), srv.reports()),
	}
	if standing.LeaderID != "" {
		c.Leader = owner.NameOf(s, standing.LeaderID)
	}
	c.Voters = len(voterIDs(srv.Node.Suffrages()))
	return c
}

// ownerName returns the owner of a group as far as this node can tell without asking, or "".
func (srv *Server) ownerName(t GroupView) string {
	if t.Owner.View().Owning {
		return srv.Node.Self().Name
	}
	s, standing := t.State(), t.Group.Status()
	if owner.OwnedIn(s, t.Name, standing.LeaderID, standing.Term, health.Owns(health.In(t.ID, srv.reports()))) {
		return owner.NameOf(s, standing.LeaderID)
	}
	return ""
}

func (srv *Server) groupStatus(t GroupView, seen ownershipView, reports map[string]health.Seen) api.Group {
	now := t.Snapshot()
	view, s, standing := now.Owner, now.State, t.Group.Status()
	g := api.Group{
		Name: t.Name, Owner: seen.owner, Unknown: seen.owner == "" && !seen.known, Why: seen.why,
		State: "standby", Term: standing.Term, Nodes: srv.groupNodes(t, now.Checks.Priority, seen.owner, reports),
	}
	if g.Owner == "" {
		g.Why = cmp.Or(srv.plannedWait(t), g.Why)
	}
	switch {
	case view.Owning:
		g.State, g.StandIn = "owner", standing.StandIn
	case unselectedIn(g, srv.Node.Self().Name): // a standby
	case len(view.Faults) > 0, len(now.Checks.Faults) > 0 && view.Outage.Addresses == 0:
		g.State = "fault"
	}
	for _, m := range slices.Backward(movesOf(t)) {
		if !m.Loss || outage.IsVRRP(m) {
			if m.To != "" && m.To == seen.owner {
				g.Takeover = new(apiMove(srv.Outages.WithNotes(m)))
			}
			break
		}
	}
	if left := standing.LeaseUntil - boottime.Now(); left > 0 {
		g.LeaseRemaining = left.Seconds()
	}
	g.Addressless = config.Addressless(s.Instances)
	g.Voters = len(voterIDs(srv.Node.SuffragesIn(t.ID)))
	type listed struct {
		instance, dev string
		ip            netip.Addr
	}
	placed := make(map[listed]placement.Placement)
	if srv.Resolver != nil {
		for _, p := range srv.Resolver.ResolveWithVMACs(s.Instances) {
			placed[listed{p.Instance, p.Given, p.Address.Prefix.Addr()}] = p
		}
	}
	kernel := now.Addresses
	byIP := owner.ByIP(kernel.Addresses)
	g.NotRemoved = kernel.NotRemoved
	_, g.ForeignClaims = srv.Conflicts.Recent()
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			out := api.Address{Prefix: a.Prefix, Instance: in.Name, Excluded: a.Excluded, State: "absent"}
			p := placed[listed{in.Name, a.Dev, a.Prefix.Addr()}]
			out.Link = p.Link
			if p.Err != nil {
				out.Problem = p.Err.Error()
			}
			for _, k := range byIP[a.Prefix.Addr()] {
				if p.Link != "" && k.Link != p.Link && a.Prefix.Addr().IsLinkLocalUnicast() {
					continue
				}
				kept := vrrp.KeptAddress(in.Name, k)
				out.Announced, out.State = kept.Announced, kept.State
				if kept.Problem != "" {
					out.Problem = kept.Problem
				}
			}
			g.Addresses = append(g.Addresses, out)
		}
	}
	return g
}

// groupNodes are the members as the group's policy sees them, by name.
func (srv *Server) groupNodes(t GroupView, ownPriority int, owner string, reports map[string]health.Seen) []api.GroupNode {
	inGroup := health.In(t.ID, reports)
	var out []api.GroupNode
	for _, n := range srv.reporting(t, reports) {
		v := api.GroupNode{Name: n.Name, Priority: n.Priority, Owner: owner != "" && n.Name == owner, Fault: len(n.Faults) > 0 && !n.Drained && !n.Witness}
		v.Missing, v.HasMasterHook = n.Coverage.Missing, n.HasMasterHook
		if n.Self {
			v.Priority = ownPriority
		}
		if h := inGroup[n.ID]; h.Known {
			v.Arithmetic = h.Check.Arithmetic()
			v.Unselected = !v.Owner && unselected(n, h.Check.Instances, t.State().Instances)
			v.Services, v.Ports = cleanServices(h.Services), srv.portsOf(n.ID, v.Owner, t.State(), inGroup)
		}
		for instance, router := range reports[n.ID].VRRP {
			if !router.Master {
				v.VRRPBackupOf = append(v.VRRPBackupOf, instance)
			}
			if router.NoMaster {
				v.NoVRRPMasterOf = append(v.NoVRRPMasterOf, instance)
			}
			if router.Waits {
				v.DelayedIn = append(v.DelayedIn, instance)
			}
		}
		v.Eligible, v.Why = policy.Eligible(n)
		out = append(out, v)
	}
	slices.SortStableFunc(out, func(a, b api.GroupNode) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// arithmetic returns the calculation of a node's priority in the only shown group, or "" if there
// are several groups. inDefault is the calculation for the default group.
func arithmetic(groups []api.Group, node string, inDefault string) string {
	switch {
	case len(groups) > 1:
		return ""
	case len(groups) == 0, groups[0].Name == state.DefaultGroup:
		return inDefault
	}
	for _, n := range groups[0].Nodes {
		if n.Name == node {
			return n.Arithmetic
		}
	}
	return ""
}

func (srv *Server) nodeStatus(s *state.State, standing group.Status, groups []api.Group, answers map[string]bool) []api.Node {
	reports := srv.reports()
	suffrages := srv.Node.Suffrages()
	self := srv.Node.Self().NodeID
	views := make(map[string]policy.Node)
	for _, n := range srv.reporting(srv.shownGroups()[0], reports) {
		views[n.ID] = n
	}
	owns := make(map[string][]string) // groups, by the owner's name
	for _, g := range groups {
		if g.Owner != "" {
			owns[g.Owner] = append(owns[g.Owner], g.Name)
		}
	}
	drainTimes := srv.DrainTimes()
	var out []api.Node
	for _, n := range s.SortedNodes() {
		h := reports[n.ID]
		v := api.Node{
			Name: n.Name, ID: n.ID, Address: n.Address, Role: string(cluster.SuffrageNone),
			Leader: n.ID == standing.LeaderID, Owner: len(owns[n.Name]) > 0, Owns: owns[n.Name],
			Drained: n.Drained, DrainedSince: drainTimes[n.ID], DrainedIn: s.DrainedIn(n),
			ReportAge: -1, Priority: h.Check.Priority, Checks: h.Check.Instances,
			ClockOffset: h.Offset.Seconds(), Drift: h.Drift, ConfigError: h.ConfigError, Program: h.Program, Guard: display.Clean(h.Guard),
			Dropping:  h.Dropping,
			DiskFault: display.Clean(h.DiskFault), Announcers: cleanAnnouncers(h.Announcers), Connections: h.Connections,
		}
		if n.ID == self {
			v.Connections = srv.Connections.Progress("").Connections
		}
		if r, ok := suffrages[n.ID]; ok {
			v.Role = string(r)
		}
		if n.Witness && v.Role == string(cluster.SuffrageVoter) {
			v.Role = "witness"
		}
		if h.Known {
			v.ReportAge = h.Age.Seconds()
			v.Alive = h.Age < aliveAge || n.ID == self
			v.Arithmetic = arithmetic(groups, n.Name, h.Check.Arithmetic())
		}
		if v.Alive {
			v.Services, v.Ports = servicesIn(groups, n.Name), portsIn(groups, n.Name)
			v.MasterHooks = cleanMasterHooks(h.MasterHooks)
		}
		v.Answers = !v.Alive && answers[n.ID]
		for _, in := range h.All() {
			if in.Coverage != nil {
				v.Missing += in.Coverage.Missing
				v.MissingWhy = cmp.Or(v.MissingWhy, display.Clean(in.Coverage.String()))
			}
			for _, f := range in.Foreign {
				v.Foreign = append(v.Foreign, api.ForeignCopy{Prefix: f.Prefix, Link: f.Link, Silent: f.Silent, Serves: f.Serves, Why: display.Clean(f.Why)})
			}
		}
		if len(groups) > 1 || h.Check.Instances == nil {
			v.Checks = nil
			for _, in := range h.All() {
				v.Checks = append(v.Checks, in.Check.Instances...)
			}
		}
		v.Claims = conflict.Claims(h.Conflicts)
		v.AddressClaims = conflict.DuplicateIPClaims(n.Name, n.Name+" itself", h.DuplicateIPs)
		if n.ID == self {
			heard, _ := srv.Conflicts.Recent()
			v.Claims = conflict.Claims(heard)
			v.AddressClaims = conflict.DuplicateIPClaims(n.Name, "this one", srv.Conflicts.DuplicateIPs())
			v.Announcers = srv.Announcers.Status()
		}
		nameNewMembers(v.Claims, s, reports)
		v.Eligible, v.Why = policy.Eligible(views[n.ID])
		v.Unselected = unselectedIn(groups[0], n.Name)
		out = append(out, v)
	}
	return out
}

// cleanAnnouncers makes another member's announcer states safe to display.
func cleanAnnouncers(all []api.Announcer) []api.Announcer {
	out := make([]api.Announcer, len(all))
	for i, a := range all {
		a.Instance, a.Announcer, a.Holder = display.Clean(a.Instance), display.Clean(a.Announcer), display.Clean(a.Holder)
		a.Error, a.Unready, a.Warning = display.Clean(a.Error), display.Clean(a.Unready), display.Clean(a.Warning)
		out[i] = a
	}
	return out
}

// cleanMasterHooks does the same for its hooks.
func cleanMasterHooks(all []api.MasterHook) (out []api.MasterHook) {
	for _, h := range all {
		h.Name, h.Hook, h.Result, h.Output = display.Clean(h.Name), display.Clean(h.Hook), display.Clean(h.Result), display.Clean(h.Output)
		out = append(out, h)
	}
	return out
}

func (srv *Server) guardStatus() api.Guard {
	if srv.Guard == nil {
		return api.Guard{Kind: "none", Guarantee: "this node is a witness and never owns an address"}
	}
	g := srv.Guard.Status()
	out := api.Guard{
		Kind: string(g.Kind), Guarantee: g.Guarantee, Warnings: g.Warnings,
		ClockSource: g.Clocksource, Dropped: g.Drops.Total, Lateness: g.Lateness.Seconds(),
	}
	if g.Lateness == guard.Unbounded {
		out.Lateness = -1
	}
	for _, i := range g.Interfaces {
		out.Interfaces = append(out.Interfaces, api.GuardInterface{Name: i.Name, Attached: i.Attached, Problem: i.Error})
	}
	for _, r := range g.Refused {
		out.Refused = append(out.Refused, string(r.Kind)+": "+r.Reason)
	}
	return out
}

func (srv *Server) hooks() []api.Hook {
	if srv.Observers == nil {
		return nil
	}
	return srv.Observers.HookRuns()
}

// SurvivalWarning says plainly when a cluster cannot survive the failure of a
// voter, and what to do.
func SurvivalWarning(voters int) string {
	switch voters {
	case 1:
		return "this cluster has one node and cannot survive its failure; to add a second node, run: raftvip token create"
	case 2:
		return "this cluster has two nodes, and survives a failure only if both can own addresses and have a tie-breaker: see raftvip tiebreak show"
	}
	return ""
}

// StandaloneStatus is Status of a daemon without a cluster.
func (srv *Server) StandaloneStatus() api.Status {
	c := srv.file()
	st := api.Status{
		API: api.Version, Program: srv.Program, Standalone: true,
		Node:   api.Self{Name: c.Raft.NodeID, Started: srv.Started.Format(time.RFC3339)},
		Config: srv.File.Status(), VRRP: srv.virtualRouters(), Hooks: srv.hooks(),
		Guard: api.Guard{Kind: string(guard.Off), Lateness: -1,
			Guarantee: fmt.Sprintf("none: if the daemon dies, its addresses expire after %s", vrrp.PlainLifetime)},
	}
	srv.judge(&st)
	return st
}

// alive reports whether a node has sent a health report recently.
func alive(h health.Seen) bool { return h.Known && h.Age < aliveAge }

// checkOf is what the checks say about an instance.
func (srv *Server) checkOf(instance string) *check.InstanceReport {
	for _, i := range srv.Checks.Report().Instances {
		if i.Name == instance {
			return &i
		}
	}
	return nil
}
