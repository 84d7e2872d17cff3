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
	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/vip/guard"
)

const (
	// aliveAge is the age up to which a report says that its node is alive.
	aliveAge = 3 * time.Second
	// clockWarning is the difference of wall clocks that is worth a warning.
	clockWarning = 10 * time.Second
)

// Status gathers everything this node knows, and asks the leader who owns.
func (srv *Server) Status(ctx context.Context) api.Status {
	return srv.status(func(t GroupView) ownershipView { return srv.viewOwnership(ctx, t) }, func() map[string]bool { return srv.probeSilent(ctx) })
}

// StatusHere is Status without requests to other nodes, for callers that poll often.
func (srv *Server) StatusHere() api.Status {
	if srv.Node == nil {
		return srv.StandaloneStatus()
	}
	return srv.status(func(t GroupView) ownershipView { return srv.viewNow(t, t.Group.Standing(), notAsked) }, func() map[string]bool { return nil })
}

// status builds the status. look finds each group's owner, and ask probes the silent members.
func (srv *Server) status(look func(GroupView) ownershipView, ask func() map[string]bool) api.Status {
	shown := srv.shownGroups()
	var answers map[string]bool
	var asked sync.WaitGroup
	asked.Go(func() { answers = ask() })
	sights := eachGroup(shown, look)
	base := srv.defaultGroup()
	s := srv.Node.Known()
	standing := base.Group.Standing()
	seen := sights[0]
	if shown[0].ID != base.ID {
		seen = look(base)
	}
	self := srv.Node.Self()
	st := api.Status{
		API: api.Version, Program: srv.Program, Phase: srv.Node.Phase(),
		Node:    api.Self{Name: self.Name, ID: self.NodeID, Address: srv.Node.Advertise(), Started: srv.Started.Format(time.RFC3339)},
		Cluster: srv.clusterStatus(s, standing, seen),
		Guard:   srv.guardStatus(),
		Config:  srv.File.Status(),
	}
	st.Tiebreak = srv.tiebreak()
	hints := srv.Hints.Seen()
	for i, t := range shown {
		st.Groups = append(st.Groups, srv.groupStatus(t, sights[i], hints))
	}
	asked.Wait()
	// Only the default group's view has troubles, and they cover all groups.
	st.Groups[0].Troubles = seen.troubles
	st.Nodes = srv.nodeStatus(s, standing, st.Groups, answers)
	problemsFirst(st.Groups)
	st.VRRP, st.Hooks, st.Announcers = srv.virtualRouters(), srv.hooks(), srv.Announcers.Status()
	st.Findings = srv.Node.Findings()
	addDiskHealth(st.Nodes, srv.Node.Reports())
	srv.addHeartbeatPaths(st.Nodes)
	st.Cluster.Tolerates = srv.tolerates(st, seen.silent)
	st.Warnings = withIdentityWarnings(s, st.Findings, append(srv.warnings(st), srv.trustWarnings(s)...))
	st.Health = verdict.Of(st, time.Now())
	return st
}

// probeSilent checks which members without a recent report still answer. Reports go through the
// leader, and there may be no leader.
func (srv *Server) probeSilent(ctx context.Context) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, askOwnerWithin)
	defer cancel()
	hints := srv.Hints.Seen()
	return srv.Node.Answer(ctx, func(id string) bool { return !alive(hints[id]) })
}

// identityProblems words what is wrong with the identities of members.
func identityProblems(s *state.State, findings []identity.Finding) (out []problem) {
	for _, f := range findings {
		effect := "cannot vote or own addresses"
		if f.Kind == identity.FindingDiverged {
			effect = "has diverged"
		}
		what := fmt.Sprintf("IDENTITY PROBLEM: %s %s: %s", cmp.Or(s.Nodes[f.Node].Name, f.Node), effect, f.Text)
		out = append(out, problem{serious: true, what: what, fix: f.Hint})
	}
	return out
}

// withIdentityWarnings puts the identity problems before the other warnings. It drops the other
// warnings that only repeat one: a barred node gives the same text as the reason for its missing
// leader and for its log fault.
func withIdentityWarnings(s *state.State, findings []identity.Finding, others []string) []string {
	others = slices.DeleteFunc(others, func(w string) bool {
		return slices.ContainsFunc(findings, func(f identity.Finding) bool { return strings.HasSuffix(w, f.Text) })
	})
	return append(asWarnings(identityProblems(s, findings)), others...)
}

func (srv *Server) clusterStatus(s *state.State, standing group.Standing, seen ownershipView) api.Cluster {
	c := api.Cluster{
		ID: srv.Node.Self().ClusterID, Term: standing.Term, Version: s.Version,
		HeartbeatTimeout: s.Heartbeat.Current.Seconds(), Reachable: seen.reachable, Epoch: s.Epoch.Number, FeatureLevel: s.FeatureLevel(),
	}
	if standing.LeaderID != "" {
		c.Leader = owner.NameOf(s, standing.LeaderID)
	}
	for _, suffrage := range srv.Node.Suffrages() {
		if suffrage == cluster.SuffrageVoter {
			c.Voters++
		}
	}
	return c
}

// ownerName returns the owner of a group as far as this node can tell without asking, or "".
func (srv *Server) ownerName(t GroupView) string {
	if t.Owner.View().Owning {
		return srv.Node.Self().Name
	}
	s, standing := t.State(), t.Group.Standing()
	if owner.OwnedIn(s, t.Name, standing.LeaderID, standing.Term, health.Owns(health.In(t.ID, srv.Hints.Seen()))) {
		return owner.NameOf(s, standing.LeaderID)
	}
	return ""
}

func (srv *Server) groupStatus(t GroupView, seen ownershipView, hints map[string]health.Seen) api.Group {
	view, s, standing := t.Owner.View(), t.State(), t.Group.Standing()
	g := api.Group{
		Name: t.Name, Owner: seen.owner, Unknown: seen.owner == "" && !seen.known, Why: seen.why,
		State: "standby", Term: standing.Term, Nodes: srv.groupNodes(t, seen.owner, hints),
	}
	switch {
	case view.Owning:
		g.State, g.StandIn = "owner", standing.StandIn
	case len(view.Faults) > 0, len(t.Report().Faults) > 0 && view.Outage.Addresses == 0:
		g.State = "fault"
	}
	if left := standing.LeaseUntil - boottime.Now(); left > 0 {
		g.LeaseRemaining = left.Seconds()
	}
	for _, suffrage := range srv.Node.SuffragesIn(t.ID) {
		if suffrage == cluster.SuffrageVoter {
			g.Voters++
		}
	}
	type listed struct {
		instance, dev string
		ip            netip.Addr
	}
	placed := make(map[listed]placement.Placement)
	if srv.Places != nil {
		for _, p := range srv.Places.Place(s.Instances) {
			placed[listed{p.Instance, p.Given, p.Address.Prefix.Addr()}] = p
		}
	}
	kernel := t.Kept.Status()
	byIP := owner.ByIP(kernel.Addresses)
	g.NotRemoved = kernel.NotRemoved
	_, g.ForeignClaims = srv.Claims.now()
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
func (srv *Server) groupNodes(t GroupView, owner string, hints map[string]health.Seen) []api.GroupNode {
	connected := func(id string) bool { return alive(hints[id]) }
	told := health.In(t.ID, hints)
	var out []api.GroupNode
	for _, n := range srv.candidates(t, hints, connected) {
		v := api.GroupNode{Name: n.Name, Priority: n.Priority, Owner: owner != "" && n.Name == owner}
		if n.Self {
			v.Priority = t.Report().Priority
		}
		if h := told[n.ID]; h.Known {
			v.Arithmetic = h.Check.Arithmetic()
		}
		v.Eligible, v.Why = policy.Eligible(n)
		out = append(out, v)
	}
	slices.SortFunc(out, func(a, b api.GroupNode) int { return strings.Compare(a.Name, b.Name) })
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

func (srv *Server) nodeStatus(s *state.State, standing group.Standing, groups []api.Group, answers map[string]bool) []api.Node {
	hints := srv.Hints.Seen()
	suffrages := srv.Node.Suffrages()
	self := srv.Node.Self().NodeID
	connected := func(id string) bool { return alive(hints[id]) }
	views := make(map[string]policy.Node)
	for _, n := range srv.candidates(srv.shownGroups()[0], hints, connected) {
		views[n.ID] = n
	}
	owns := make(map[string][]string) // groups, by the owner's name
	for _, g := range groups {
		if g.Owner != "" {
			owns[g.Owner] = append(owns[g.Owner], g.Name)
		}
	}
	var out []api.Node
	for _, n := range s.SortedNodes() {
		h := hints[n.ID]
		v := api.Node{
			Name: n.Name, ID: n.ID, Address: n.Address, Role: string(cluster.SuffrageNone),
			Leader: n.ID == standing.LeaderID, Owner: len(owns[n.Name]) > 0, Owns: owns[n.Name], Drained: n.Drained, DrainedIn: s.DrainedIn(n),
			ReportAge: -1, Priority: h.Check.Priority, Checks: h.Check.Instances,
			ClockOffset: h.Offset.Seconds(), Drift: h.Drift, ConfigError: h.ConfigError, Program: h.Program,
			DiskFault: doctor.Clean(h.DiskFault), Announcers: cleanAnnouncers(h.Announcers), Connections: h.Connections,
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
		v.Answers = !v.Alive && answers[n.ID]
		for _, in := range h.All() {
			if in.Take != nil {
				v.Missing += in.Take.Missing
				v.MissingWhy = cmp.Or(v.MissingWhy, doctor.Clean(in.Take.String()))
			}
			for _, f := range in.Foreign {
				v.Foreign = append(v.Foreign, api.ForeignCopy{Prefix: f.Prefix, Link: f.Link, Silent: f.Silent, Serves: f.Serves, Why: doctor.Clean(f.Why)})
			}
		}
		if len(groups) > 1 || h.Check.Instances == nil {
			v.Checks = nil
			for _, in := range h.All() {
				v.Checks = append(v.Checks, in.Check.Instances...)
			}
		}
		v.Claims = apiClaims(h.Claims)
		v.AddressClaims = apiDuplicateIPs(n.Name, n.Name+" itself", h.Twins)
		if n.ID == self {
			heard, _ := srv.Claims.now()
			v.Claims = apiClaims(heard)
			v.AddressClaims = apiDuplicateIPs(n.Name, "this one", srv.Claims.duplicateIPs())
			v.Announcers = srv.Announcers.Status()
		}
		v.Eligible, v.Why = policy.Eligible(views[n.ID])
		out = append(out, v)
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

// warnings are what an operator should change.
func (srv *Server) warnings(st api.Status) []string {
	var w []string
	answering := make(map[string]bool) // problems that already have a warning
	add := func(format string, args ...any) { w = append(w, fmt.Sprintf(format, args...)) }
	for _, n := range st.Nodes {
		if n.DiskFault != "" && n.Alive {
			add("%s CANNOT WRITE to its data directory and does not count towards a majority until it can: %s", n.Name, n.DiskFault)
		}
	}
	w = append(w, claimWarnings(st.Nodes, true)...)
	w = append(w, duplicateIPWarnings(st.Nodes)...)
	for _, n := range st.Nodes {
		for _, f := range n.Foreign {
			if f.Answers() {
				add("%s ANSWERS FOR %s even when it is not the owner: %s", n.Name, f.Prefix.Addr(), f.Why)
				answering[f.Why] = true
			}
		}
	}
	w = append(w, ownershipWarnings(st, srv.Node.Known().Founded())...)
	w = append(w, asWarnings(tiebreakProblems(st.Tiebreak))...)
	if srv.Quorum.lost() && !hasThirdVote(st.Tiebreak) {
		add("%s", lostHint)
	}
	w = append(w, failoverWarnings(st, srv.Node.Known(), srv.Node.Reports())...)
	w = append(w, pendingGroupMoves(srv.Node.Known())...)
	for _, n := range st.Nodes {
		if err := srv.Node.ClockFault(n.ID); err != nil {
			add("cannot open new connections to %s: %s", n.Name, err)
		}
		// Without a leader nobody passes reports on, and all others seem silent.
		if age := time.Duration(n.ReportAge * float64(time.Second)); !n.Alive && age >= 0 && st.Cluster.Leader != "" {
			text := "%s has been silent for %s"
			if n.Answers {
				text = "%s answers this node, but has not reached the leader for %s"
			}
			add(text, n.Name, display.Duration(age.Round(100*time.Millisecond)))
		}
		w = append(w, takeWarnings(n, st.Node.Name)...)
		w = append(w, announcerWarnings(n)...)
		if n.ConfigError != "" {
			add("%s: its configuration file is not in force: %s", n.Name, firstLine(n.ConfigError))
		}
		for _, in := range n.Checks {
			for _, t := range in.Terms {
				if t.Stale != "" {
					add("%s: %s %s %s; its last result still applies", n.Name, t.Kind, t.Name, t.Stale)
				}
			}
		}
		if len(n.Drift) > 0 {
			add("%s: its file differs from the cluster (differences: %d); run raftvip status on that node to list them", n.Name, len(n.Drift))
		}
		if off := time.Duration(n.ClockOffset * float64(time.Second)); off.Abs() > clockWarning {
			add("%s: its clock is off by %s; synchronise it with NTP, because tokens and the history need the right time (ownership does not)", n.Name, display.Duration(off.Round(time.Second)))
		}
	}
	w = append(w, claimWarnings(st.Nodes, false)...)
	{
		for _, g := range st.Groups {
			for _, t := range g.Troubles {
				if t.Kind == api.TroubleStray && !t.Address.IsValid() && t.Node != st.Node.Name {
					add("%s: %s; run raftvip status on that node", t.Node, t.Why)
				}
			}
			if n := g.NotRemoved; n > 0 {
				add("%d addresses CANNOT BE REMOVED from this node, and only the guard stops it from serving them; see the log, or take the interface down", n)
			}
			for _, a := range g.Addresses {
				if a.Problem != "" && !answering[a.Problem] {
					add("%s: %s", a.Prefix.Addr(), a.Problem)
				}
			}
		}
	}
	w = append(w, srv.lostWarnings()...)
	w = append(w, srv.levelWarnings()...)
	w = append(w, srv.Places.Warnings()...)
	w = append(w, asWarnings(srv.platformProblems())...)
	w = append(w, srv.itemWarnings()...)
	if srv.File.Config().Raft.OwnershipPos == (config.Pos{}) { // otherwise the operator chose it
		w = append(w, oppositeOwners(st)...)
	}
	w = append(w, vrrpWarnings(st.VRRP)...)
	w = append(w, hookWarnings(st.Hooks)...)
	w = append(w, st.Guard.Warnings...)
	return slices.Compact(w)
}

// itemWarnings are about routes, rules and static addresses of this node.
func (srv *Server) itemWarnings() []string {
	if srv.Observers == nil {
		return nil
	}
	return srv.Observers.Problems()
}

// levelWarnings warns if this node cannot apply or store the cluster's log, and of members whose
// older version keeps the cluster at a lower feature level.
func (srv *Server) levelWarnings() (w []string) {
	if fault := srv.Node.LogFault(); fault != "" && fault != srv.Node.DiskFault() {
		w = append(w, fault)
	}
	if text := srv.Node.Unkept(); text != "" && srv.Node.DiskFault() == "" {
		w = append(w, text)
	}
	s := srv.Node.Known()
	for _, r := range srv.Node.Reports() {
		if n, ok := s.Nodes[r.NodeID]; ok && max(r.Level, 1) < state.FeatureLevel {
			w = append(w, fmt.Sprintf("%s runs an older raftvip: the cluster stays at feature level %d until that node is upgraded", n.Name, s.FeatureLevel()))
		}
	}
	return w
}

// ownershipWarnings warns of groups without a known owner, and of missing voters.
func ownershipWarnings(st api.Status, founded bool) (w []string) {
	add := func(format string, args ...any) { w = append(w, fmt.Sprintf(format, args...)) }
	for _, g := range st.Groups {
		what := "the addresses"
		if len(st.Groups) > 1 {
			what += " of group " + g.Name
		}
		switch {
		case st.Phase != "" || !founded || len(g.Addresses) == 0 && st.Cluster.Leader != "":
			// There is nothing to own, or the line "waiting" says why.
		case g.StandIn: // the tie-breaker has its own warning
		case st.Cluster.Leader == "":
			add("%s", g.Why)
		case g.Unknown:
			add("this node does not know who owns %s: %s", what, g.Why)
		case g.Owner == "":
			add("nobody owns %s: %s", what, g.Why)
		}
		if founded && g.Voters > 0 && g.Voters < st.Cluster.Voters {
			add("group %s has only %d of %d voters so far; it tolerates fewer failures", g.Name, g.Voters, st.Cluster.Voters)
		}
	}
	c := st.Cluster
	if text := SurvivalWarning(c.Voters); text != "" && st.Phase == "" && founded && st.Tiebreak == nil {
		w = append(w, text)
	}
	if c.Tolerates != nil && c.Reachable < c.Voters {
		add("%d of %d voters answer; further failures tolerated: %d", c.Reachable, c.Voters, *c.Tolerates)
	}
	return w
}

func (srv *Server) hooks() []api.Hook {
	if srv.Observers == nil {
		return nil
	}
	return srv.Observers.HookRuns()
}

// hookWarnings warns of hooks whose last run failed. A failed hook does not affect ownership.
func hookWarnings(hooks []api.Hook) (w []string) {
	for _, h := range hooks {
		if h.Running || h.Exited && h.Status == 0 {
			continue
		}
		text := h.Hook
		if h.Name != "" {
			text += " of " + h.Name
		}
		text += " " + h.Result
		if h.Output != "" {
			text += ": " + h.Output
		}
		w = append(w, text)
	}
	return w
}

// SurvivalWarning says plainly when a cluster cannot survive the failure of a
// voter, and what to do.
func SurvivalWarning(voters int) string {
	switch voters {
	case 0:
		return ""
	case 1:
		return "this cluster has one voter and cannot survive its failure: join a second node"
	case 2:
		return "this cluster has two voters, and survives a failure only if both can own addresses and have a tie-breaker: see raftvip tiebreak show"
	}
	return ""
}

func firstLine(s string) string {
	for i, r := range s {
		if r == '\n' {
			return s[:i]
		}
	}
	return s
}

// StandaloneStatus is Status of a daemon without a cluster.
func (srv *Server) StandaloneStatus() api.Status {
	c := srv.File.Config()
	st := api.Status{
		API: api.Version, Program: srv.Program, Standalone: true,
		Node:   api.Self{Name: c.Raft.NodeID, Started: srv.Started.Format(time.RFC3339)},
		Config: srv.File.Status(), VRRP: srv.virtualRouters(), Hooks: srv.hooks(),
		Guard: api.Guard{Kind: string(guard.Off), Lateness: -1,
			Guarantee: fmt.Sprintf("none: if the daemon dies, its addresses expire after %s", vrrp.PlainLifetime)},
	}
	st.Warnings = slices.Concat(vrrpWarnings(st.VRRP), hookWarnings(st.Hooks), srv.itemWarnings())
	if c := st.Config; c.Error != "" {
		st.Warnings = append(st.Warnings, "the configuration file is not in force: "+firstLine(c.Error))
	}
	st.Health = verdict.Of(st, time.Now())
	return st
}

// alive reports whether a node has sent a health report recently.
func alive(h health.Seen) bool { return h.Known && h.Age < aliveAge }
