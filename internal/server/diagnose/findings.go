package diagnose

import (
	"cmp"
	"context"
	"fmt"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/service"
)

// addCardRisks is only for doctor, because a site may have the other layouts on purpose.
func (doc *Doctor) addCardRisks(r *doctor.Report) {
	for _, f := range status.CardFindings(doc.Node.LastKnownState(), doc.View.Reports()) {
		if f.Kind != cards.SplitVotes {
			r.Add(doctor.Finding{
				Check: doctor.CheckHeartbeat, Node: r.Node, Interface: f.Interface, Result: doctor.Warn,
				Code: verdict.CardLayout.Code(), Seen: f.Text, Do: f.Fix,
			})
		}
	}
}

// addOffers suggests tracking a service that only a check watches.
func (doc *Doctor) addOffers(ctx context.Context, r *doctor.Report) {
	if doc.Services == nil {
		return
	}
	finder := service.Finder{Units: doc.Host.UnitsOfProcesses, Show: func(name string) (int, bool) {
		u, err := doc.Services.Manager.Show(ctx, name)
		return u.MainPID, err == nil && u.Runs() // without systemd, nothing can be tracked
	}}
	for _, o := range service.Offers(doc.View.File(), doc.View.TrackedServices(), finder.ServiceOf) {
		r.Add(doctor.Finding{Check: doctor.CheckService, Node: r.Node, Result: doctor.OK, Seen: o.Gain, Do: "if you want that, run: " + o.Command})
	}
}

// addUntracked is only for doctor, because a router tracks nothing on purpose.
func (doc *Doctor) addUntracked(r *doctor.Report) {
	s, file := doc.Node.LastKnownState(), doc.View.File()
	duties := health.DutiesOf(file, s.Instances)
	tracks := len(s.Services) > 0 || s.Settings.Check != "" || s.Settings.Require != "" || duties.Checks
	// A service that a hook starts cannot be tracked, and keepalived checks the real servers of IPVS.
	managedOtherwise := duties.MasterHook || len(file.VirtualServers) > 0
	if tracks || managedOtherwise || doc.Node.Self().Witness || len(s.VirtualAddresses()) == 0 {
		return
	}
	r.Add(doctor.Finding{
		Check: doctor.CheckService, Node: r.Node, Result: doctor.Warn, Seen: "nothing is tracked, so the addresses stay on a node whose service has died",
		Do: "a router needs nothing; for a server, use raftvip set --check URL, or run: raftvip service track SERVICE",
	})
}

// addStatus adds what follows from the status to a report. It tests the tie-breaker first.
func (doc *Doctor) addStatus(ctx context.Context, r *doctor.Report) {
	st := status.WithoutQueries(doc.Status.Full(ctx))
	if st.Tiebreak != nil {
		st.Tiebreak = new(doc.Tiebreaker.Test(ctx))
		doc.Status.Inspector.Judge(&st)
		if t := st.Tiebreak; len(t.Problems) == 0 {
			r.Add(doctor.Finding{Check: doctor.CheckTiebreak, Node: r.Node, Result: doctor.OK, Seen: t.Setting + ": " + t.Promise})
		}
		for _, c := range doc.Tiebreaker.Cautions() {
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
	doc.addUntracked(r)
	doc.addOffers(ctx, r)
	doc.addCardRisks(r)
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

// addPortFindings lists the ports that are no problem of the status. One that is not verified may be closed to
// the other nodes on purpose, so it is no warning.
func addPortFindings(r *doctor.Report, nodes []api.Node) {
	for _, n := range nodes {
		for _, p := range n.Ports {
			f := doctor.Finding{Check: doctor.CheckPort, Node: n.Name, Result: doctor.OK}
			switch {
			case p.State == api.PortClosed, verdict.OpenOnlyOn(nodes, p) != "":
				continue
			case p.State == api.PortOpen:
				f.Seen = fmt.Sprintf("port %d answers %s at %s", p.Number, p.From, p.Host)
			default:
				f.Do = "if clients use that port, test it from a client, and again after: raftvip transfer"
				f.Seen = fmt.Sprintf("port %d is not verified: %s", p.Number, p.Detail)
			}
			r.Add(f)
		}
	}
}
