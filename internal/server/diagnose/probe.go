package diagnose

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/sys/hostport"
	"github.com/raftvip/raftvip/internal/wait"
)

// Probe takes part in a probe.
func (doc *Doctor) Probe(ctx context.Context, in api.DoctorProbe) (doctor.Probed, error) {
	nodes, err := doc.membersOf(in.Nodes)
	if err != nil {
		return doctor.Probed{}, err
	}
	if !doc.probing.TryLock() {
		return doctor.Probed{}, state.Refuse(state.CodeNotReady, "try again in a few seconds", "%s is busy with another network probe", doc.Node.Self().Name)
	}
	defer doc.probing.Unlock()
	plan := doctor.Plan{Session: in.Session, Self: -1, Nodes: len(nodes), Peers: make(map[int]netip.AddrPort)}
	for i, n := range nodes {
		if n.ID == doc.Node.Self().NodeID {
			plan.Self = i
			continue
		}
		if a, err := hostport.Resolve(ctx, n.Address); err == nil {
			plan.Peers[i] = a
		}
	}
	if plan.Self < 0 {
		return doctor.Probed{}, state.Refuse(state.CodeBadRequest, "", "node %s is not in the probe", doc.Node.Self().Name)
	}
	return doc.Host.Probe(ctx, doc.SelfCheck.subject(ctx), plan)
}

const (
	// doctorTurn is how long after its start a doctor still waits for others. Its client gives up after 45 s.
	doctorTurn = 30 * time.Second
	// doctorBackoff is the longest pause between two attempts.
	doctorBackoff = time.Second
)

// probeInTurn runs the network probe, and repeats it while another doctor occupies a member.
// A member cannot queue the request, because all members must listen at the same time.
func (doc *Doctor) probeInTurn(ctx context.Context, members []doctor.Member, until time.Time) {
	for time.Now().Before(until) {
		if doc.tryProbe(ctx, members) {
			return
		}
		api.Progress(ctx, "waiting for the network probe of another doctor")
		// The pause is random, or two doctors would each get one member again.
		if wait.Sleep(ctx, rand.N(doctorBackoff)) != nil {
			return
		}
	}
	doc.probeMembers(ctx, members, func() {}) // the report names a member that is still busy
}

// tryProbe runs a probe, but ends it as soon as one member is busy. Otherwise doctors that each
// hold one member would refuse each other in turn, and none would ever get all members.
func (doc *Doctor) tryProbe(ctx context.Context, members []doctor.Member) (complete bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	doc.probeMembers(ctx, members, cancel)
	return ctx.Err() == nil
}

// probeMembers runs one probe, and stores its results in members. It calls onBusy for each member
// that another doctor occupies.
func (doc *Doctor) probeMembers(ctx context.Context, members []doctor.Member, onBusy func()) {
	in := api.DoctorProbe{Session: fmt.Sprintf("%016x", rand.Uint64())}
	for _, m := range members {
		in.Nodes = append(in.Nodes, m.ID)
	}
	doc.eachMember(members, func(m *doctor.Member) {
		m.Probed, m.ProbeError = doctor.Probed{}, ""
		err := forward.ToMember(ctx, doc.Forward, m.ID, m.Address, doctor.ProbeLasts+doctorLatency, api.PathDoctorProbe, in, &m.Probed, doc.Probe)
		if err == nil {
			err = m.Probed.Validate(len(members))
		}
		if err != nil {
			m.Probed, m.ProbeError = doctor.Probed{}, display.OneLine(err)
		}
		if r, ok := errors.AsType[*state.Refusal](err); ok && r.Code == state.CodeNotReady {
			onBusy()
		}
	})
}
