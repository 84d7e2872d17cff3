package server

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/vip/guard"
)

// addStatus adds what follows from the status to a report. It tests the tie-breaker first.
func (srv *Server) addStatus(ctx context.Context, r *doctor.Report) {
	st := withoutQueries(srv.Status(ctx))
	if st.Tiebreak != nil {
		st.Tiebreak = new(srv.Tiebreaker.Test(ctx))
		srv.judge(&st)
		if t := st.Tiebreak; len(t.Problems) == 0 {
			r.Add(doctor.Finding{Check: doctor.CheckTiebreak, Node: r.Node, Result: doctor.OK, Seen: t.Setting + ": " + t.Promise})
		}
		for _, c := range srv.Tiebreaker.Cautions() {
			r.Add(doctor.Finding{Check: doctor.CheckTiebreak, Node: r.Node, Result: doctor.Warn, Seen: c.What, Do: c.Fix.String()})
		}
	}
	for _, g := range st.Groups {
		f := doctor.Finding{Check: doctor.CheckOwner, Node: r.Node, Result: doctor.OK, Seen: g.Owner + " owns the addresses"}
		if len(g.Addressless) > 0 {
			f.Seen = g.Owner + " is the master"
		}
		if len(st.Groups) > 1 {
			f.Seen += " of group " + g.Name
		}
		if g.Owner == "" {
			f.Seen = "there is no virtual address"
		}
		if g.Owner != "" || !g.NeedsOwner() {
			r.Add(f)
		}
	}
	addHeartbeatFindings(r, st.Nodes)
	addPortFindings(r, st.Nodes)
	srv.addUntracked(r)
	srv.addOffers(ctx, r)
	srv.addCardRisks(r)
	AddProblems(r, st)
}

// AddProblems adds the verdict and the problems of a status to a report. It omits the warnings
// that belong to no check, and the problems that each member has reported by itself.
func AddProblems(r *doctor.Report, st api.Status) {
	r.Health = st.Health.String()
	for _, p := range st.Problems {
		k := verdict.KindOf(p)
		check := cmp.Or(doctor.Check(k.Check), doctor.CheckHealth)
		if k.Check == "" && p.Severity == api.Warning || r.Daemon && (check == doctor.CheckAddress || check == doctor.CheckIdentity) {
			continue
		}
		f := doctor.Finding{Check: check, Node: r.Node, Interface: p.Interface, Result: doctor.Warn, Code: p.Code, Seen: p.Text, Do: cmp.Or(p.Fix.String(), "run raftvip status for details")}
		if k.Fails || api.HealthState(p.Severity) == api.Outage {
			f.Result = doctor.Fail
		}
		r.Add(f)
	}
}

// addOwnProblems adds to this node's facts its problems with addresses, and the identity problems
// that it knows. Without a leader, the node that runs doctor could not learn them otherwise.
func addOwnProblems(f *doctor.Facts, st api.Status) {
	for _, p := range st.Problems {
		k := verdict.KindOf(p)
		out := doctor.Problem{Interface: p.Interface, Serious: k.Fails, Seen: p.Text, Do: p.Fix.String()}
		switch check := doctor.Check(k.Check); {
		case check == doctor.CheckIdentity:
			f.Identities = append(f.Identities, out)
		case check == doctor.CheckAddress && p.Node == st.Node.Name && len(f.Problems) < maxProblems:
			f.Problems = append(f.Problems, out)
		}
	}
}

// maxProblems limits each list of problems that a node reports to doctor.
const maxProblems = 32

// printable cleans problems in place. The node that runs doctor rejects long or unprintable text.
func printable(all []doctor.Problem) []doctor.Problem {
	for i, p := range all {
		all[i].Seen, all[i].Do = display.Clean(p.Seen), display.Clean(p.Do)
		if doctor.CheckInterfaceName(p.Interface) != nil {
			all[i].Interface = ""
		}
	}
	return all
}

// explainHeartbeat says why the timeout has its value.
func explainHeartbeat(s *state.State, reports []cluster.SeenReport, seen map[string]health.Seen) api.Heartbeat {
	h := api.Heartbeat{Mode: api.HeartbeatAuto}
	if s.Heartbeat.Configured != cluster.AutoHeartbeatMin || s.Settings.Timeout != 0 {
		h.Mode = api.HeartbeatFixed
	}
	need := s.Heartbeat.Configured
	for _, r := range reports {
		node, member := s.Nodes[r.NodeID]
		if !member {
			continue
		}
		a := r.Auto
		if h.LongestPause = max(h.LongestPause, a.Longest.Length.Seconds()); a.Limit == cluster.AutoHeartbeatMin {
			h.Mode = api.HeartbeatFixed
		}
		switch {
		case r.MinHeartbeat > max(need, a.Floor) && health.IsRestarting(r.Health):
			h.Why, h.FallsAfter, h.Restarting = node.Name+" has begun a restart; the timeout falls when that node is back or removed", time.Time{}, node.Name
		case r.MinHeartbeat > max(need, a.Floor) && s.Pair.Tiebreak.Mode == state.TiebreakRouted:
			h.Why, h.FallsAfter = "tiebreak routed waits as long as keepalived", time.Time{}
		case r.MinHeartbeat > max(need, a.Floor) && h.Mode == api.HeartbeatAuto && seen[r.NodeID].Guard != string(guard.Lifetime):
			h.Why, h.FallsAfter = "migrate has kept keepalived's timeout", time.Time{}
		case r.MinHeartbeat > max(need, a.Floor):
			h.Why, h.FallsAfter = "the guard of "+node.Name+" needs it", time.Time{}
		case a.Floor > need, a.Floor == need && a.Falls.After(h.FallsAfter):
			h.Why = fmt.Sprintf("%s was silent for %v on %s", owner.NameOf(s, a.Cause.Node), a.Cause.Length.Round(10*time.Millisecond), a.Cause.End.Local().Format("2 January"))
			h.FallsAfter = a.Falls
		}
		need = max(need, r.MinHeartbeat)
	}
	return h
}

// addHeartbeatPaths records how this node's heartbeats reach each member.
func (srv *Server) addHeartbeatPaths(nodes []api.Node) {
	for i, n := range nodes {
		nodes[i].HeartbeatPath = srv.Node.HeartbeatPath(n.ID)
	}
}

// addHeartbeatFindings reports those paths. TCP alone is enough, so it is no warning.
func addHeartbeatFindings(r *doctor.Report, nodes []api.Node) {
	for _, n := range nodes {
		f := doctor.Finding{Check: doctor.CheckHeartbeat, Node: r.Node, Peer: n.Name, Result: doctor.OK, Seen: "heartbeats use UDP"}
		switch n.HeartbeatPath {
		case "":
			continue
		case "tcp":
			f.Seen = "heartbeats use TCP, because UDP to " + n.Address + " gets no reply; with UDP they would survive packet loss"
		}
		r.Add(f)
	}
}
