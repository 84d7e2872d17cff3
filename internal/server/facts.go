package server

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
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/vip"
)

// This file fills in verdict.Facts. It copies and reads, and leaves every judgement to that package.

// judge completes a status with its problems.
func (srv *Server) judge(st *api.Status) {
	f := &verdict.Facts{LogOutputLost: logqueue.Broken()}
	if srv.Observers != nil {
		f.RouteFaults = srv.Observers.Problems()
	}
	if !st.Standalone {
		f.State, f.File = srv.Node.LastKnownState(), srv.file()
		reports := srv.reports()
		srv.addNodeFacts(f)
		srv.addMemberFacts(f, reports)
		srv.addGroupFacts(f, reports)
		srv.addTrustFacts(f)
		srv.addDeliveryFacts(f, reports)
	}
	verdict.Judge(st, time.Now(), f)
}

func (srv *Server) addNodeFacts(f *verdict.Facts) {
	f.LogFaults = []string{srv.Node.LogFault(), srv.Node.CacheFault()}
	if srv.Resolver != nil {
		f.LostAddresses, f.PlacementWarnings = srv.Resolver.LostAddresses(), srv.Resolver.Warnings()
	}
	f.QuorumLost, f.Returned = srv.Quorum.lost(), srv.Node.ReturnedNodes()
	f.Strangers = make(map[string]string)
	for address, h := range srv.Node.OtherClusters() {
		f.Strangers[address] = h.Name
	}
	tracked := srv.trackedServices()
	for _, name := range tracked {
		if instances := srv.Services.Wrapped(name); len(instances) > 0 && !tracksAny(tracked, instances) {
			why, fix := service.WrapperCaveat(instances)
			f.Wrappers = append(f.Wrappers, verdict.Wrapper{Service: name, Why: why, Fix: fix})
		}
	}
}

func (srv *Server) addMemberFacts(f *verdict.Facts, reports map[string]health.Seen) {
	for _, n := range f.State.SortedNodes() {
		m := memberFacts(n, reports[n.ID])
		if err := srv.Node.ClockFault(n.ID); err != nil {
			m.ClockFault = err.Error()
		}
		f.Members = append(f.Members, m)
	}
	for _, r := range srv.Node.Reports() {
		f.Voting = append(f.Voting, votingFacts(r))
	}
	for _, c := range cardFindings(f.State, reports) {
		if c.Kind == cards.SplitVotes {
			f.SplitVotes = append(f.SplitVotes, verdict.Layout{Interface: c.Interface, Text: c.Text, Fix: c.Fix})
		}
	}
}

func memberFacts(n state.NodeRecord, h health.Seen) verdict.Member {
	m := verdict.Member{
		NodeRecord: n, Alive: alive(h), Certificate: h.Certificate, OnlyInFile: h.OnlyInFile, Removal: h.Removal, NoKnock: h.NoKnock, Path: pathFacts(h.Path),
	}
	for _, g := range h.All() {
		m.Owning = m.Owning || g.Owning
		m.AwaitsMasterHook = m.AwaitsMasterHook || awaitsMasterHook(g)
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
	v := verdict.Voting{NodeID: r.NodeID, Recent: r.Age < aliveAge, Level: r.Level, DiskFails: r.Disk.Fault != "", DiskFull: r.Disk.Full}
	if r.Disk.Sync >= store.SlowSync {
		v.SlowWrite = r.Disk.Sync
	}
	for _, u := range r.Unheard {
		v.Unheard = append(v.Unheard, verdict.Unheard{Node: u.Node, Group: u.Group})
	}
	return v
}

func (srv *Server) addGroupFacts(f *verdict.Facts, all map[string]health.Seen) {
	inCloud := !f.File.OnlyARP()
	for _, t := range srv.groups() {
		leader, reports := t.Group.Status().LeaderID, health.In(t.ID, all)
		g := verdict.Group{
			ID: t.ID, Name: t.Name, Leader: f.State.Nodes[leader].Name, Loop: reports[leader].Loop,
			AwaitingHooks: policy.AwaitingHooks(srv.reporting(t, all), leader), Members: make(map[string]verdict.GroupMember),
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
	m := verdict.GroupMember{Alive: alive(h), Owning: h.Owning, Lack: verdict.Lack{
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

func (srv *Server) addTrustFacts(f *verdict.Facts) {
	if f.State.Secret.Rotating {
		f.RotationWaits = srv.Node.RotationWaits(f.State.Secret.Fingerprint)
	}
	if path, secret := f.File.Raft.SecretFile, srv.Node.Secret(); path != "" && secret.Generation() > 0 {
		written, err := pki.ReadSecretFile(path)
		f.SecretFileStale = err == nil && written != secret
	}
	own, now := srv.Node.External(), time.Now()
	f.Certificate = pki.Overdue(own, now)
	if err := own.Check(srv.Node.Self().Name, now); err != nil {
		f.CertificateFault = err.Error()
	}
}

func (srv *Server) addDeliveryFacts(f *verdict.Facts, reports map[string]health.Seen) {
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
			if alive(h) {
				knocks = append(knocks, health.NamedKnock{Knock: k, From: f.State.Nodes[id].Name})
			}
		}
	}
	suspect := srv.Platform != "" || slices.ContainsFunc(knocks, func(k health.NamedKnock) bool { return k.Unanswered })
	if !suspect || srv.Links == nil {
		return
	}
	f.Platform, f.FiltersARP, f.HasMasterHook = srv.Platform, filtersARP(srv.tiebreak()), health.DutiesOf(f.File, f.State.Instances).MasterHook
	for _, ip := range f.File.OnlyByARP(f.State.Instances) {
		a := verdict.ARPAddress{Addr: ip, Answers: health.Answers(knocks, ip)}
		if k, unanswered := health.Unanswered(knocks, ip); unanswered {
			a.Unanswered = &verdict.Knock{From: k.From, Owner: f.State.Nodes[k.Node].Name, Port: k.Port}
			a.IsNeighbour = slices.ContainsFunc(srv.Links.Current(), func(l vip.Link) bool { return !l.NoARP && l.Reaches(ip) })
		}
		f.ByARP = append(f.ByARP, a)
	}
}
