package diagnose

import (
	"context"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/hostport"
	"github.com/raftvip/raftvip/vip/guard"
)

// A SelfCheck examines this node for the doctor of any member.
type SelfCheck struct {
	Node interface {
		view.Node
		Advertise() string
		DiskHealth() store.DiskHealth
	}
	Data   *store.DataDir
	View   *view.View
	Status *status.Reporter
	Host   Host
	File   File
	// A witness has none of what follows.
	Guard       interface{ Status() guard.Status }
	Resolver    *placement.Resolver
	Links       *placement.Links
	Announcers  *announce.Announcers
	Connections *connections.Service
	Services    *service.Tracker
	Platform    machine.Platform
}

// Facts checks this node.
func (sc *SelfCheck) Facts(ctx context.Context) (doctor.Facts, error) {
	subject := sc.subject(ctx)
	socket, misbound := sc.misboundSocket()
	if misbound {
		subject.ClientPorts = clientpath.ClientPorts(socket)
	}
	st := sc.Status.Here()
	isElsewhere := func(g api.Group) bool { return g.Owner != subject.Name }
	subject.Proxies = sc.proxySubjects(!slices.ContainsFunc(st.Groups, isElsewhere))
	f, err := sc.Host.Gather(ctx, subject)
	f.Owns = slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Owner == subject.Name })
	if misbound && !f.ServedOtherwise {
		text, fix := clientpath.DescribeMisbound(socket, subject.Name)
		f.Misbound = doctor.Problem{Code: verdict.ServiceMisbound.Code(), Seen: display.Clean(text), Do: display.Clean(fix)}
	}
	f.File = sc.File.OnDisk()
	if fault := sc.Node.DiskHealth().Fault; fault != "" {
		f.FsyncError = display.Clean(fault)
	}
	f.Routed = view.IsRouted(sc.Node.LastKnownState()) || len(sc.View.File().OnlyByARP(sc.Node.LastKnownState().Instances)) == 0 && !sc.View.File().OnlyARP()
	f.OnLoopback = len(sc.View.File().Delivered(sc.Node.LastKnownState().Instances, config.ByProvider)) > 0
	addOwnProblems(&f, st)
	if err == nil && sc.Resolver != nil {
		probed := slices.Concat(sc.guestProblems(), sc.fencingAdvice(), sc.cloudAdvice(f.Services), sc.localRouteProblems(), sc.drainProblems(ctx), sc.serviceCaveats(ctx), sc.clientLinkProblems(ctx),
			nextBootProblems(ctx, sc.Host, subject))
		f.Problems = append(f.Problems, probed[:min(len(probed), maxProblems)]...)
	}
	f.Problems, f.Identities = printable(f.Problems), printable(f.Identities)
	return f, err
}

func (sc *SelfCheck) subject(ctx context.Context) doctor.Subject {
	s := sc.Node.LastKnownState()
	self := sc.Node.Self()
	out := doctor.Subject{
		Name: self.Name, Address: sc.Node.Advertise(), Witness: self.Witness,
		DataDir: sc.Data.Path(), Heartbeat: s.Heartbeat.Current, Guard: sc.guardFacts(), VRRP: speaksVRRP(sc.View.File()),
	}
	out.Local, _ = hostport.Resolve(ctx, sc.Node.Advertise())
	for _, n := range s.SortedNodes() {
		if a, err := hostport.Resolve(ctx, n.Address); err == nil && n.ID != self.NodeID {
			out.Peers = append(out.Peers, a)
		}
	}
	if sc.Resolver == nil {
		for _, in := range s.Instances {
			for _, a := range in.Addresses {
				out.VIPs = append(out.VIPs, doctor.VIP{Prefix: a.Prefix})
			}
		}
		return out
	}
	for _, p := range sc.Resolver.ResolveWithVMACs(s.Instances) {
		out.VIPs = append(out.VIPs, doctor.VIP{Prefix: p.Address.Prefix, Link: p.Carrier(), VMAC: p.Base != ""})
	}
	return out
}

func (sc *SelfCheck) guardFacts() *doctor.Guard {
	if sc.Guard == nil {
		return nil
	}
	g := sc.Guard.Status()
	out := &doctor.Guard{Kind: string(g.Kind), Guarantee: g.Guarantee, Weak: g.Kind == guard.Lifetime || g.Kind == guard.Off, Qdisc: g.Kind == guard.BPFClsact}
	for _, i := range g.Interfaces {
		if !i.Attached && g.Kind != guard.Off {
			out.Problems = append(out.Problems, display.Clean(i.Name+": "+i.Error))
		}
	}
	return out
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

// nextBootProblems names each stopped keepalived that will start with one of a node's virtual addresses.
func nextBootProblems(ctx context.Context, host Host, node doctor.Subject) (out []doctor.Problem) {
	if node.Witness {
		return nil
	}
	var addrs []netip.Addr
	for _, v := range node.VIPs {
		addrs = append(addrs, v.Prefix.Addr())
	}
	for _, w := range host.KeepalivedAtNextBoot(ctx, addrs) {
		out = append(out, doctor.Problem{Seen: w.Text, Do: w.Fix})
	}
	return printable(out)
}
