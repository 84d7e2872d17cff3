package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// doctorTurn is how long after its start a doctor still waits for others. Its client gives up after 45 s.
	doctorTurn = 30 * time.Second
	// doctorBackoff is the longest pause between two attempts.
	doctorBackoff = time.Second
)

// probeInTurn runs the network probe, and repeats it while another doctor occupies a member.
// A member cannot queue the request, because all members must listen at the same time.
func (srv *Server) probeInTurn(ctx context.Context, members []doctor.Member, until time.Time) {
	for time.Now().Before(until) {
		if srv.tryProbe(ctx, members) {
			return
		}
		api.Progress(ctx, "waiting for the network probe of another doctor")
		// The pause is random, or two doctors would each get one member again.
		if wait.Sleep(ctx, rand.N(doctorBackoff)) != nil {
			return
		}
	}
	srv.probeMembers(ctx, members, func() {}) // the report names a member that is still busy
}

// tryProbe runs a probe, but ends it as soon as one member is busy. Otherwise doctors that each
// hold one member would refuse each other in turn, and none would ever get all members.
func (srv *Server) tryProbe(ctx context.Context, members []doctor.Member) (complete bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	srv.probeMembers(ctx, members, cancel)
	return ctx.Err() == nil
}

// probeMembers runs one probe, and stores its results in members. It calls onBusy for each member
// that another doctor occupies.
func (srv *Server) probeMembers(ctx context.Context, members []doctor.Member, onBusy func()) {
	in := api.DoctorProbe{Session: fmt.Sprintf("%016x", rand.Uint64())}
	for _, m := range members {
		in.Nodes = append(in.Nodes, m.ID)
	}
	srv.eachMember(members, func(m *doctor.Member) {
		m.Probed, m.ProbeError = doctor.Probed{}, ""
		err := askMember(ctx, srv, m.ID, m.Address, doctor.ProbeLasts+doctorLatency, api.PathDoctorProbe, in, &m.Probed, srv.doctorProbe)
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
