package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/sys/hostport"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/guard"
)

const (
	// doctorFacts limits how long a member may take to check itself.
	doctorFacts = doctor.GatherWithin + doctorLatency
	// doctorDial bounds one connection, and doctorPayload the large data on it.
	doctorDial    = 3 * time.Second
	doctorPayload = 3 * time.Second
	// doctorReach bounds a plain TCP connection to a member that has not answered.
	doctorReach = time.Second
	// doctorLatency allows for a round trip between members.
	doctorLatency = 2 * time.Second
	// clockReadings is how often a member's clock is read; the quickest answer counts.
	clockReadings = 3
)

// doctorRoutes registers what doctor asks of this daemon, and of the members.
func (srv *Server) doctorRoutes(node, control *http.ServeMux) {
	api.Handle(control, api.PathDoctor, func(ctx context.Context, _ struct{}) (doctor.Report, error) { return srv.doctor(ctx) })
	api.HandlePeer(node, api.PathDoctorFacts, func(ctx context.Context, _ struct{}) (doctor.Facts, error) { return srv.doctorFacts(ctx) })
	api.HandlePeer(node, api.PathDoctorTime, func(context.Context, struct{}) (api.DoctorTime, error) {
		return api.DoctorTime{Clock: time.Now()}, nil
	})
	api.HandlePeer(node, api.PathDoctorPayload, echoPayload)
	api.HandlePeer(node, api.PathDoctorDial, srv.doctorDial)
	api.HandlePeer(node, api.PathDoctorProbe, srv.doctorProbe)
}

// echoPayload returns the large data with which doctor tests a connection.
func echoPayload(_ context.Context, in api.DoctorPayload) (api.DoctorPayload, error) {
	if len(in.Padding) > doctor.PayloadSize {
		return api.DoctorPayload{}, state.Refuse(state.CodeBadRequest, "", "padding: must be at most %d bytes", doctor.PayloadSize)
	}
	return in, nil
}

// doctor examines the cluster. It sends each request to all members in parallel, one request after
// the other, and combines the results.
func (srv *Server) doctor(ctx context.Context) (doctor.Report, error) {
	s, began := srv.Node.LastKnownState(), time.Now()
	if !s.Founded() {
		return srv.doctorBeforeBootstrap(ctx)
	}
	nodes := s.SortedNodes()
	if len(nodes) > doctor.MaxNodes {
		return doctor.Report{}, state.Refuse(state.CodeBadRequest, "", "%d nodes: doctor examines at most %d", len(nodes), doctor.MaxNodes)
	}
	members := make([]doctor.Member, len(nodes))
	for i, n := range nodes {
		members[i] = doctor.Member{ID: n.ID, Name: n.Name, Address: n.Address, Witness: n.Witness}
	}
	srv.eachMember(members, func(m *doctor.Member) {
		if err := srv.askFacts(ctx, m); err != nil {
			m.Error, m.Cause = display.OneLine(err), causeOf(ctx, srv.Host, err, m.Address)
		}
	})
	srv.eachMember(members, func(m *doctor.Member) {
		var to []string
		for _, o := range members {
			if o.ID != m.ID {
				to = append(to, o.ID)
			}
		}
		in := api.DoctorDial{To: to}
		err := askMember(ctx, srv, m.ID, m.Address, doctorDial+doctorPayload+doctorLatency, api.PathDoctorDial, in, &m.Dials, srv.doctorDial)
		if err == nil {
			err = doctor.ValidateDials(m.Dials, to)
		}
		if err != nil {
			m.Dials, m.DialError = nil, display.OneLine(err)
		}
	})
	srv.probeInTurn(ctx, members, began.Add(doctorTurn))
	if err := ctx.Err(); err != nil {
		return doctor.Report{}, err
	}
	r := doctor.Examine(srv.Node.Self().NodeID, members)
	srv.addStatus(ctx, &r)
	r.API = api.Version
	return r, nil
}

// eachMember calls f in parallel for all members that have answered so far.
func (srv *Server) eachMember(members []doctor.Member, f func(*doctor.Member)) {
	var all sync.WaitGroup
	for i := range members {
		if members[i].Error == "" && members[i].FactsError == "" {
			all.Go(func() { f(&members[i]) })
		}
	}
	all.Wait()
}

// askMember asks a member, or this node itself.
func askMember[In, Out any](ctx context.Context, srv *Server, id, address string, within time.Duration, path string, in In, out *Out, here func(context.Context, In) (Out, error)) (err error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	if id == srv.Node.Self().NodeID {
		*out, err = here(ctx, in)
		return err
	}
	err = retryUntilKnown(ctx, func() error { return srv.Node.Call(ctx, address, path, in, out) })
	if errors.Is(err, context.DeadlineExceeded) {
		return noAnswer(within)
	}
	return err
}

// retryUntilKnown repeats ask while a member does not know this node yet. That happens after a
// start, until the member has applied the cluster's log.
func retryUntilKnown(ctx context.Context, ask func() error) error {
	var unknown *state.Refusal
	for {
		err := ask()
		if unknown != nil && ctx.Err() != nil {
			return unknown
		}
		if !errors.As(err, &unknown) || unknown.Code != state.CodeNotLeader {
			return err
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return unknown
		}
	}
}

// noAnswer is context.DeadlineExceeded with a readable message.
type noAnswer time.Duration

func (n noAnswer) Error() string { return fmt.Sprintf("no answer within %s", time.Duration(n)) }

func (noAnswer) Unwrap() error { return context.DeadlineExceeded }

// askFacts asks a member for its clock and for what it knows of itself. An error means that the member is silent or cannot be trusted.
func (srv *Server) askFacts(ctx context.Context, m *doctor.Member) error {
	if m.ID != srv.Node.Self().NodeID {
		for i := range clockReadings {
			sent := time.Now()
			var at api.DoctorTime
			if err := askMember(ctx, srv, m.ID, m.Address, doctorDial, api.PathDoctorTime, struct{}{}, &at, nil); err != nil {
				return err
			}
			if c := doctor.ReadClock(sent, time.Now(), at.Clock); i == 0 || c.Within < m.Clock.Within {
				m.Clock = c
			}
		}
	}
	here := func(ctx context.Context, _ struct{}) (doctor.Facts, error) { return srv.doctorFacts(ctx) }
	if err := askMember(ctx, srv, m.ID, m.Address, doctorFacts, api.PathDoctorFacts, struct{}{}, &m.Facts, here); err != nil {
		m.Facts, m.FactsError = doctor.Facts{}, display.OneLine(err) // it has just answered
		return nil
	}
	if err := m.Facts.Validate(); err != nil {
		return fmt.Errorf("the node sent an invalid report: %w", err)
	}
	// Take the member's identity from the cluster's state, not from its own report.
	m.Facts.Name, m.Facts.Address, m.Facts.Witness = m.Name, m.Address, m.Witness
	return nil
}

// doctorFacts checks this node.
func (srv *Server) doctorFacts(ctx context.Context) (doctor.Facts, error) {
	subject := srv.doctorSubject(ctx)
	socket, misbound := srv.misboundSocket()
	if misbound {
		subject.ClientPorts = clientpath.ClientPorts(socket)
	}
	st := srv.StatusHere()
	isElsewhere := func(g api.Group) bool { return g.Owner != subject.Name }
	subject.Proxies = srv.proxySubjects(!slices.ContainsFunc(st.Groups, isElsewhere))
	f, err := srv.Host.Gather(ctx, subject)
	f.Owns = slices.ContainsFunc(st.Groups, func(g api.Group) bool { return g.Owner == subject.Name })
	if misbound && !f.ServedOtherwise {
		text, fix := clientpath.DescribeMisbound(socket, subject.Name)
		f.Misbound = doctor.Problem{Code: verdict.ServiceMisbound.Code(), Seen: display.Clean(text), Do: display.Clean(fix)}
	}
	f.File = srv.File.OnDisk()
	if fault := srv.Node.DiskHealth().Fault; fault != "" {
		f.FsyncError = display.Clean(fault)
	}
	f.Routed = isRouted(srv.Node.LastKnownState()) || len(srv.file().OnlyByARP(srv.Node.LastKnownState().Instances)) == 0 && !srv.file().OnlyARP()
	f.OnLoopback = len(srv.file().Delivered(srv.Node.LastKnownState().Instances, config.ByProvider)) > 0
	addOwnProblems(&f, st)
	if err == nil && srv.Resolver != nil {
		probed := slices.Concat(srv.guestProblems(), srv.fencingAdvice(), srv.cloudAdvice(f.Services), srv.localRouteProblems(), srv.drainProblems(ctx), srv.serviceCaveats(ctx), srv.clientLinkProblems(ctx),
			nextBootProblems(ctx, srv.Host, subject))
		f.Problems = append(f.Problems, probed[:min(len(probed), maxProblems)]...)
	}
	f.Problems, f.Identities = printable(f.Problems), printable(f.Identities)
	return f, err
}

func (srv *Server) doctorSubject(ctx context.Context) doctor.Subject {
	s := srv.Node.LastKnownState()
	self := srv.Node.Self()
	out := doctor.Subject{
		Name: self.Name, Address: srv.Node.Advertise(), Witness: self.Witness,
		DataDir: srv.Data.Path(), Heartbeat: s.Heartbeat.Current, Guard: srv.doctorGuard(), VRRP: speaksVRRP(srv.file()),
	}
	out.Local, _ = hostport.Resolve(ctx, srv.Node.Advertise())
	for _, n := range s.SortedNodes() {
		if a, err := hostport.Resolve(ctx, n.Address); err == nil && n.ID != self.NodeID {
			out.Peers = append(out.Peers, a)
		}
	}
	if srv.Resolver == nil {
		for _, in := range s.Instances {
			for _, a := range in.Addresses {
				out.VIPs = append(out.VIPs, doctor.VIP{Prefix: a.Prefix})
			}
		}
		return out
	}
	for _, p := range srv.Resolver.ResolveWithVMACs(s.Instances) {
		out.VIPs = append(out.VIPs, doctor.VIP{Prefix: p.Address.Prefix, Link: p.Carrier(), VMAC: p.Base != ""})
	}
	return out
}

func (srv *Server) doctorGuard() *doctor.Guard {
	if srv.Guard == nil {
		return nil
	}
	g := srv.Guard.Status()
	out := &doctor.Guard{Kind: string(g.Kind), Guarantee: g.Guarantee, Weak: g.Kind == guard.Lifetime || g.Kind == guard.Off, Qdisc: g.Kind == guard.BPFClsact}
	for _, i := range g.Interfaces {
		if !i.Attached && g.Kind != guard.Off {
			out.Problems = append(out.Problems, display.Clean(i.Name+": "+i.Error))
		}
	}
	return out
}

// doctorDial connects to members in parallel, each over a new connection.
func (srv *Server) doctorDial(ctx context.Context, in api.DoctorDial) ([]doctor.Dial, error) {
	targets, err := srv.membersOf(in.To)
	if err != nil {
		return nil, err
	}
	return wait.InParallel(targets, func(n state.NodeRecord) doctor.Dial { return srv.dialMember(ctx, n) }), nil
}

// membersOf returns the members with these IDs. Requests name nodes instead of addresses, so that
// doctor can contact only members.
func (srv *Server) membersOf(ids []string) ([]state.NodeRecord, error) {
	if len(ids) > doctor.MaxNodes {
		return nil, state.Refuse(state.CodeBadRequest, "", "%d nodes: must be at most %d", len(ids), doctor.MaxNodes)
	}
	s := srv.Node.LastKnownState()
	var out []state.NodeRecord
	for i, id := range ids {
		n, ok := s.Nodes[id]
		if !ok || slices.Contains(ids[:i], id) {
			return nil, state.Refuse(state.CodeNotFound, "", "node %.80q: must be a member, named once", id)
		}
		out = append(out, n)
	}
	return out, nil
}

func (srv *Server) dialMember(ctx context.Context, n state.NodeRecord) doctor.Dial {
	out := doctor.Dial{To: n.ID}
	caller := srv.Node.NewCaller()
	defer caller.Close()
	bounded, cancel := context.WithTimeout(ctx, doctorDial)
	defer cancel()
	for _, took := range []*time.Duration{&out.Connected, &out.RTT} { // the first request also connects
		var start time.Time
		err := retryUntilKnown(bounded, func() error {
			start = time.Now()
			return caller.Call(bounded, n.Address, api.PathDoctorTime, struct{}{}, new(api.DoctorTime))
		})
		if err != nil {
			out.Error, out.Cause = dialError(err, n.Address, doctorDial), causeOf(ctx, srv.Host, err, n.Address)
			return out
		}
		*took = time.Since(start)
	}
	bounded, cancel = context.WithTimeout(ctx, doctorPayload)
	defer cancel()
	payload := api.DoctorPayload{Padding: strings.Repeat("x", doctor.PayloadSize)}
	if err := caller.Call(bounded, n.Address, api.PathDoctorPayload, payload, &payload); err != nil {
		out.PayloadError = dialError(err, n.Address, doctorPayload)
	}
	return out
}

// causeOf tells a machine that does not answer from a daemon that does not, by a plain TCP connection.
func causeOf(ctx context.Context, host Host, err error, address string) dialerr.Cause {
	ctx, cancel := context.WithTimeout(ctx, doctorReach)
	defer cancel()
	cause := dialerr.CauseOf(err)
	if cause == dialerr.Silent && host.Connect(ctx, address) == nil {
		return dialerr.Stalled
	}
	return cause
}

// dialError returns the error's text without the address, which the finding already has.
func dialError(err error, address string, within time.Duration) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no answer within %s", within)
	}
	text := display.OneLine(err)
	for _, before := range []string{"call ", "reach ", "dial tcp "} {
		text = strings.TrimPrefix(text, before+address+": ")
	}
	return text
}

// doctorProbe takes part in a probe.
func (srv *Server) doctorProbe(ctx context.Context, in api.DoctorProbe) (doctor.Probed, error) {
	nodes, err := srv.membersOf(in.Nodes)
	if err != nil {
		return doctor.Probed{}, err
	}
	if !srv.probing.TryLock() {
		return doctor.Probed{}, state.Refuse(state.CodeNotReady, "try again in a few seconds", "%s is busy with another network probe", srv.Node.Self().Name)
	}
	defer srv.probing.Unlock()
	plan := doctor.Plan{Session: in.Session, Self: -1, Nodes: len(nodes), Peers: make(map[int]netip.AddrPort)}
	for i, n := range nodes {
		if n.ID == srv.Node.Self().NodeID {
			plan.Self = i
			continue
		}
		if a, err := hostport.Resolve(ctx, n.Address); err == nil {
			plan.Peers[i] = a
		}
	}
	if plan.Self < 0 {
		return doctor.Probed{}, state.Refuse(state.CodeBadRequest, "", "node %s is not in the probe", srv.Node.Self().Name)
	}
	return srv.Host.Probe(ctx, srv.doctorSubject(ctx), plan)
}
