package status

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/vip"
)

// CardFindings describes the risky layouts of network cards that the live members report.
func CardFindings(s *state.State, reports map[string]health.Seen) []cards.Finding {
	var nodes []cards.NodeRisks
	for _, n := range s.SortedNodes() {
		if h := reports[n.ID]; view.Alive(h) {
			nodes = append(nodes, cards.NodeRisks{Name: n.Name, Address: n.Address, Risks: h.Path.Cards.Risks})
		}
	}
	return cards.Describe(nodes...)
}

// An Inspector fills in verdict.Facts. It copies and reads, and leaves every judgement to that package.
type Inspector struct {
	Node     Node
	View     *view.View
	Quorum   view.Quorum
	Services interface{ Wrapped(name string) []string }
	// Resolver and Links are nil on a witness, and Observers on a shared one.
	Resolver  Resolver
	Links     interface{ Current() []vip.Link }
	Observers Observers
	// Platform is where this node runs, "" on a witness.
	Platform machine.Platform
}

// Judge completes a status with its problems.
func (ins *Inspector) Judge(st *api.Status) {
	f := &verdict.Facts{LogOutputLost: logqueue.Broken()}
	if ins.Observers != nil {
		f.RouteFaults = ins.Observers.Problems()
	}
	if !st.Standalone {
		f.State, f.File = ins.Node.LastKnownState(), ins.View.File()
		reports := ins.View.Reports()
		ins.addNodeFacts(f)
		ins.addMemberFacts(f, reports)
		ins.addGroupFacts(f, reports)
		ins.addTrustFacts(f)
		ins.addDeliveryFacts(f, reports)
	}
	verdict.Judge(st, time.Now(), f)
}

func (ins *Inspector) addNodeFacts(f *verdict.Facts) {
	f.LogFaults = []string{ins.Node.LogFault(), ins.Node.CacheFault()}
	if ins.Resolver != nil {
		f.LostAddresses, f.PlacementWarnings = ins.Resolver.LostAddresses(), ins.Resolver.Warnings()
	}
	f.QuorumLost, f.Returned = ins.Quorum.Lost(), ins.Node.ReturnedNodes()
	f.Strangers = make(map[string]string)
	for address, h := range ins.Node.OtherClusters() {
		f.Strangers[address] = h.Name
	}
	tracked := ins.View.TrackedServices()
	for _, name := range tracked {
		if instances := ins.Services.Wrapped(name); len(instances) > 0 && !view.TracksAny(tracked, instances) {
			why, fix := service.WrapperCaveat(instances)
			f.Wrappers = append(f.Wrappers, verdict.Wrapper{Service: name, Why: why, Fix: fix})
		}
	}
}

func (ins *Inspector) addMemberFacts(f *verdict.Facts, reports map[string]health.Seen) {
	for _, n := range f.State.SortedNodes() {
		m := memberFacts(n, reports[n.ID])
		if err := ins.Node.ClockFault(n.ID); err != nil {
			m.ClockFault = err.Error()
		}
		f.Members = append(f.Members, m)
	}
	for _, r := range ins.Node.Reports() {
		f.Voting = append(f.Voting, votingFacts(r))
	}
	for _, c := range CardFindings(f.State, reports) {
		if c.Kind == cards.SplitVotes {
			f.SplitVotes = append(f.SplitVotes, verdict.Layout{Interface: c.Interface, Text: c.Text, Fix: c.Fix})
		}
	}
}

func memberFacts(n state.NodeRecord, h health.Seen) verdict.Member {
	m := verdict.Member{
		NodeRecord: n, Alive: view.Alive(h), Certificate: h.Certificate, OnlyInFile: h.OnlyInFile, Removal: h.Removal, NoKnock: h.NoKnock, Path: pathFacts(h.Path),
	}
	for _, g := range h.All() {
		m.Owning = m.Owning || g.Owning
		m.AwaitsMasterHook = m.AwaitsMasterHook || view.AwaitsMasterHook(g)
		m.HasVirtualRoutes = m.HasVirtualRoutes || g.Duties.Routes
	}
	return m
}

func pathFacts(r clientpath.Report) verdict.Path {
	p := verdict.Path{
		OtherLANs: make(map[string]verdict.OtherLAN), Detours: make(map[string]verdict.Detour),
		Untranslated: r.Untranslated, DownLink: r.DownLink, Misdelivered: r.Misdelivered, ThirdVoteElsewhere: r.Cards.ThirdVoteElsewhere,
	}
	for _, route := range r.Routes {
		p.Routes = append(p.Routes, verdict.DefaultRoute(route))
	}
	for _, loss := range r.Losses {
		p.Losses = append(p.Losses, verdict.Loss(loss))
	}
	// The first entry about a member counts.
	for _, l := range slices.Backward(r.OtherLANs) {
		p.OtherLANs[l.Member] = verdict.OtherLAN{Own: l.Own, Clients: l.Clients}
	}
	for _, d := range slices.Backward(r.Detours) {
		p.Detours[d.Node] = verdict.Detour{At: d.At, Former: d.Former}
	}
	return p
}

func votingFacts(r cluster.SeenReport) verdict.Voting {
	v := verdict.Voting{NodeID: r.NodeID, Recent: r.Age < view.AliveAge, Level: r.Level, DiskFails: r.Disk.Fault != "", DiskFull: r.Disk.Full}
	if r.Disk.Sync >= store.SlowSync {
		v.SlowWrite = r.Disk.Sync
	}
	for _, u := range r.Unheard {
		v.Unheard = append(v.Unheard, verdict.Unheard{Node: u.Node, Group: u.Group})
	}
	return v
}

func (ins *Inspector) addGroupFacts(f *verdict.Facts, all map[string]health.Seen) {
	inCloud := !f.File.OnlyARP()
	for _, t := range ins.View.Groups() {
		leader, reports := t.Raft.Status().LeaderID, health.In(t.ID, all)
		g := verdict.Group{
			ID: t.ID, Name: t.Name, Leader: f.State.Nodes[leader].Name, Loop: reports[leader].Loop,
			AwaitingHooks: policy.AwaitingHooks(ins.View.Reporting(t, all), leader), Members: make(map[string]verdict.GroupMember),
		}
		if inCloud {
			g.Translated, g.OnLoopback = f.File.Translated(t.State().Instances), f.File.Delivered(t.State().Instances, config.ByProvider)
		}
		for id := range f.State.Nodes {
			g.Members[id] = groupMemberFacts(reports[id], health.LackOf(f.State, id, reports))
		}
		f.Groups = append(f.Groups, g)
	}
}

func groupMemberFacts(h health.Seen, l health.Lack) verdict.GroupMember {
	m := verdict.GroupMember{Alive: view.Alive(h), Owning: h.Owning, Lack: verdict.Lack{
		Instance: l.Instance, Text: l.String(), Node: l.Node, File: l.File, OnlyChecks: l.OnlyChecks, MigratedHere: l.MigratedHere, MigratedThere: l.MigratedThere,
	}}
	for _, p := range h.Ports {
		m.Ports = append(m.Ports, verdict.Port{Service: p.Service, Addr: p.Addr, Number: p.Number})
	}
	for _, b := range h.Untracked.Failed {
		m.FailedServers = append(m.FailedServers, verdict.FailedServer{Service: b.Service, At: b.Addr})
	}
	return m
}

func (ins *Inspector) addTrustFacts(f *verdict.Facts) {
	if f.State.Secret.Rotating {
		f.RotationWaits = ins.Node.RotationWaits(f.State.Secret.Fingerprint)
	}
	if path, secret := f.File.Raft.SecretFile, ins.Node.Secret(); path != "" && secret.Generation() > 0 {
		written, err := pki.ReadSecretFile(path)
		f.SecretFileStale = err == nil && written != secret
	}
	own, now := ins.Node.External(), time.Now()
	f.Certificate = pki.Overdue(own, now)
	if err := own.Check(ins.Node.Self().Name, now); err != nil {
		f.CertificateFault = err.Error()
	}
}

func (ins *Inspector) addDeliveryFacts(f *verdict.Facts, reports map[string]health.Seen) {
	if slices.ContainsFunc(f.Groups, func(g verdict.Group) bool { return len(g.OnLoopback) > 0 }) {
		for _, setting := range []string{sysctl.NonlocalBind(false), sysctl.NonlocalBind(true)} {
			if sysctl.IsOff(setting) {
				f.SysctlsOff = append(f.SysctlsOff, setting)
			}
		}
	}
	var knocks []health.NamedKnock
	for id, h := range reports {
		for _, k := range h.Knocks {
			if view.Alive(h) {
				knocks = append(knocks, health.NamedKnock{Knock: k, From: f.State.Nodes[id].Name})
			}
		}
	}
	suspect := ins.Platform != "" || slices.ContainsFunc(knocks, func(k health.NamedKnock) bool { return k.Unanswered })
	if !suspect || ins.Links == nil {
		return
	}
	f.Platform, f.FiltersARP, f.HasMasterHook = ins.Platform, view.FiltersARP(ins.View.Tiebreak()), health.DutiesOf(f.File, f.State.Instances).MasterHook
	for _, ip := range f.File.OnlyByARP(f.State.Instances) {
		a := verdict.ARPAddress{Addr: ip, Answers: health.Answers(knocks, ip)}
		if k, unanswered := health.Unanswered(knocks, ip); unanswered {
			a.Unanswered = &verdict.Knock{From: k.From, Owner: f.State.Nodes[k.Node].Name, Port: k.Port}
			a.IsNeighbour = slices.ContainsFunc(ins.Links.Current(), func(l vip.Link) bool { return !l.NoARP && l.Reaches(ip) })
		}
		f.ByARP = append(f.ByARP, a)
	}
}
