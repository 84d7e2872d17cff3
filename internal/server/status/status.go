package status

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
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

// A Reporter builds the status of this node. Without a cluster it has no Node, and only Standalone and Here work.
type Reporter struct {
	Node       Node
	View       *view.View
	Owners     *Owners
	Routers    *Routers
	DrainTimes *DrainTimes
	Inspector  *Inspector
	Quorum     view.Quorum
	Outages    Outages
	File       interface{ Status() api.Config }
	// Guard and Resolver are nil on a witness, and Observers on a shared one.
	Guard       interface{ Status() guard.Status }
	Resolver    Resolver
	Observers   Observers
	Conflicts   Conflicts
	Announcers  interface{ Status() []api.Announcer }
	Connections interface {
		Progress(group string) api.DrainProgress
	}
	Program string // version of raftvip
	Started time.Time
}

// problemsFirst sorts the groups with the worst problems first. The sort is stable.
func problemsFirst(groups []api.Group) {
	rank := func(g api.Group) int {
		switch {
		case g.Owner == "" && !g.Unknown && g.NeedsOwner():
			return 0
		case g.Unknown:
			return 1
		case g.State == "fault" || g.NotRemoved > 0 || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Problem != "" }):
			return 2
		}
		return 3
	}
	slices.SortStableFunc(groups, func(a, b api.Group) int { return rank(a) - rank(b) })
}

// WithoutQueries hides the query of a check in what an older release has stored, or reports as a member.
func WithoutQueries[T any](v T) T {
	return display.Rewritten(v, func(_, text string) string { return display.WithoutQueries(text) })
}

// Full gathers everything this node knows, and asks the leader who owns.
func (rep *Reporter) Full(ctx context.Context) api.Status {
	return rep.build(func(t view.Group) Ownership { return rep.Owners.Find(ctx, t) }, func() map[string]bool { return rep.probeSilent(ctx) })
}

// Here is Full without requests to other nodes, for callers that poll often.
func (rep *Reporter) Here() api.Status {
	if rep.Node == nil {
		return rep.Standalone()
	}
	return rep.build(func(t view.Group) Ownership { return rep.Owners.viewNow(t, t.Raft.Status(), notAsked) }, func() map[string]bool { return nil })
}

// build builds the status. viewOf finds each group's owner, and ask probes the silent members.
func (rep *Reporter) build(viewOf func(view.Group) Ownership, ask func() map[string]bool) api.Status {
	shown := rep.View.ShownGroups()
	var answers map[string]bool
	var asked sync.WaitGroup
	asked.Go(func() { answers = ask() })
	views := wait.InParallel(shown, viewOf)
	base := rep.View.DefaultGroup()
	s := rep.Node.LastKnownState()
	standing := base.Raft.Status()
	seen := views[0]
	if shown[0].ID != base.ID {
		seen = viewOf(base)
	}
	self := rep.Node.Self()
	st := api.Status{
		API: api.Version, Program: rep.Program, Phase: rep.Node.Phase(), Removal: rep.Node.Removal(),
		Node:    api.Self{Name: self.Name, ID: self.NodeID, Address: rep.Node.Advertise(), Started: rep.Started.Format(time.RFC3339)},
		Cluster: rep.clusterStatus(s, standing, seen),
		Guard:   rep.guardStatus(),
		Config:  rep.File.Status(),
	}
	st.Tiebreak = rep.View.Tiebreak()
	reports := rep.View.Reports()
	for i, t := range shown {
		st.Groups = append(st.Groups, rep.groupStatus(t, views[i], reports))
	}
	asked.Wait()
	// Only the default group's view has address faults, and they cover all groups.
	st.Groups[0].Troubles = seen.addressFaults
	st.Nodes = rep.nodeStatus(s, standing, st.Groups, answers)
	problemsFirst(st.Groups)
	st.VRRP, st.Hooks, st.Announcers = rep.Routers.all(), rep.hooks(), rep.Announcers.Status()
	st.Findings = rep.Node.Findings()
	addDiskHealth(st.Nodes, rep.Node.Reports())
	rep.addHeartbeatPaths(st.Nodes)
	st.Cluster.Tolerates = rep.tolerates(st, seen.silent)
	rep.Inspector.Judge(&st)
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
func (rep *Reporter) probeSilent(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, askOwnerWithin)
	defer cancel()
	reports := rep.View.Reports()
	return rep.Node.Probe(ctx, func(id string) bool { return !view.Alive(reports[id]) })
}

func (rep *Reporter) clusterStatus(s *state.State, standing group.Status, seen Ownership) api.Cluster {
	c := api.Cluster{
		ID: rep.Node.Self().ClusterID, Term: standing.Term, Version: s.Version,
		HeartbeatTimeout: s.Heartbeat.Current.Seconds(), Reachable: seen.reachable, Silent: seen.silent, Epoch: s.Epoch.Number, FeatureLevel: s.FeatureLevel(),
		Heartbeat: explainHeartbeat(s, rep.Node.Reports(), rep.View.Reports()),
	}
	if standing.LeaderID != "" {
		c.Leader = owner.NameOf(s, standing.LeaderID)
	}
	c.Voters = len(view.VoterIDs(rep.Node.Suffrages()))
	return c
}

func (rep *Reporter) groupStatus(t view.Group, seen Ownership, reports map[string]health.Seen) api.Group {
	now := t.Snapshot()
	loop, s, standing := now.Owner, now.State, t.Raft.Status()
	g := api.Group{
		Name: t.Name, Owner: seen.Owner, Unknown: seen.Owner == "" && !seen.known, Why: seen.Why,
		State: "standby", Term: standing.Term, Nodes: rep.groupNodes(t, now.Checks.Priority, seen.Owner, reports),
	}
	if g.Owner == "" {
		g.Why = cmp.Or(rep.plannedWait(t), g.Why)
	}
	switch {
	case loop.Owning:
		g.State, g.StandIn = "owner", standing.StandIn
	case unselectedIn(g, rep.Node.Self().Name): // a standby
	case len(loop.Faults) > 0, len(now.Checks.Faults) > 0 && loop.Outage.Addresses == 0:
		g.State = "fault"
	}
	for _, m := range slices.Backward(view.MovesOf(t)) {
		if !m.Loss || outage.IsVRRP(m) {
			if m.To != "" && m.To == seen.Owner {
				g.Takeover = new(apiMove(rep.Outages.WithNotes(m)))
			}
			break
		}
	}
	if left := standing.LeaseUntil - boottime.Now(); left > 0 {
		g.LeaseRemaining = left.Seconds()
	}
	g.Addressless = config.Addressless(s.Instances)
	g.Voters = len(view.VoterIDs(rep.Node.SuffragesIn(t.ID)))
	type listed struct {
		instance, dev string
		ip            netip.Addr
	}
	placed := make(map[listed]placement.Placement)
	if rep.Resolver != nil {
		for _, p := range rep.Resolver.ResolveWithVMACs(s.Instances) {
			placed[listed{p.Instance, p.Given, p.Address.Prefix.Addr()}] = p
		}
	}
	kernel := now.Addresses
	byIP := owner.ByIP(kernel.Addresses)
	g.NotRemoved = kernel.NotRemoved
	_, g.ForeignClaims = rep.Conflicts.Recent()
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
func (rep *Reporter) groupNodes(t view.Group, ownPriority int, owner string, reports map[string]health.Seen) []api.GroupNode {
	inGroup := health.In(t.ID, reports)
	var out []api.GroupNode
	for _, n := range rep.View.Reporting(t, reports) {
		v := api.GroupNode{Name: n.Name, Priority: n.Priority, Owner: owner != "" && n.Name == owner, Fault: len(n.Faults) > 0 && !n.Drained && !n.Witness}
		v.Missing, v.HasMasterHook = n.Coverage.Missing, n.HasMasterHook
		if n.Self {
			v.Priority = ownPriority
		}
		if h := inGroup[n.ID]; h.Known {
			v.Arithmetic = h.Check.Arithmetic()
			v.Unselected = !v.Owner && unselected(n, h.Check.Instances, t.State().Instances)
			v.Services, v.Ports = cleanServices(h.Services), rep.portsOf(n.ID, v.Owner, t.State(), inGroup)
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

func (rep *Reporter) nodeStatus(s *state.State, standing group.Status, groups []api.Group, answers map[string]bool) []api.Node {
	reports := rep.View.Reports()
	suffrages := rep.Node.Suffrages()
	self := rep.Node.Self().NodeID
	views := make(map[string]policy.Node)
	for _, n := range rep.View.Reporting(rep.View.ShownGroups()[0], reports) {
		views[n.ID] = n
	}
	owns := make(map[string][]string) // groups, by the owner's name
	for _, g := range groups {
		if g.Owner != "" {
			owns[g.Owner] = append(owns[g.Owner], g.Name)
		}
	}
	drainTimes := rep.DrainTimes.All()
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
			v.Connections = rep.Connections.Progress("").Connections
		}
		if r, ok := suffrages[n.ID]; ok {
			v.Role = string(r)
		}
		if n.Witness && v.Role == string(cluster.SuffrageVoter) {
			v.Role = "witness"
		}
		if h.Known {
			v.ReportAge = h.Age.Seconds()
			v.Alive = h.Age < view.AliveAge || n.ID == self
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
			heard, _ := rep.Conflicts.Recent()
			v.Claims = conflict.Claims(heard)
			v.AddressClaims = conflict.DuplicateIPClaims(n.Name, "this one", rep.Conflicts.DuplicateIPs())
			v.Announcers = rep.Announcers.Status()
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
		h.Disks = slices.Clone(h.Disks)
		for i, point := range h.Disks {
			h.Disks[i] = display.Clean(point)
		}
		out = append(out, h)
	}
	return out
}

func (rep *Reporter) guardStatus() api.Guard {
	if rep.Guard == nil {
		return api.Guard{Kind: "none", Guarantee: "this node is a witness and never owns an address"}
	}
	g := rep.Guard.Status()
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

func (rep *Reporter) hooks() []api.Hook {
	if rep.Observers == nil {
		return nil
	}
	return rep.Observers.HookRuns()
}

// Standalone is the status of a daemon without a cluster.
func (rep *Reporter) Standalone() api.Status {
	c := rep.View.File()
	st := api.Status{
		API: api.Version, Program: rep.Program, Standalone: true,
		Node:   api.Self{Name: c.Raft.NodeID, Started: rep.Started.Format(time.RFC3339)},
		Config: rep.File.Status(), VRRP: rep.Routers.all(), Hooks: rep.hooks(),
		Guard: api.Guard{Kind: string(guard.Off), Lateness: -1,
			Guarantee: fmt.Sprintf("none: if the daemon dies, its addresses expire after %s", vrrp.PlainLifetime)},
	}
	rep.Inspector.Judge(&st)
	return st
}
