package server

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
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
	for srv.probeMembers(ctx, members) && time.Now().Before(until) {
		api.Progress(ctx, "waiting for the network probe of another doctor")
		// The pause is random, or two doctors would each get one member again.
		if wait.Sleep(ctx, rand.N(doctorBackoff)) != nil {
			return
		}
	}
}

// probeMembers runs one probe, and stores its results in members.
func (srv *Server) probeMembers(ctx context.Context, members []doctor.Member) (busy bool) {
	in := api.DoctorProbe{Session: fmt.Sprintf("%016x", rand.Uint64())}
	for _, m := range members {
		in.Nodes = append(in.Nodes, m.ID)
	}
	var refused atomic.Bool
	srv.eachMember(members, func(m *doctor.Member) {
		m.Probed, m.ProbeError = doctor.Probed{}, ""
		err := askMember(ctx, srv, m, doctor.ProbeLasts+doctorLatency, api.PathDoctorProbe, in, &m.Probed, srv.doctorProbe)
		if err == nil {
			err = m.Probed.Validate(len(members))
		}
		if err != nil {
			m.Probed, m.ProbeError = doctor.Probed{}, oneLine(err)
		}
		if r, ok := errors.AsType[*state.Refusal](err); ok && r.Code == state.CodeNotReady {
			refused.Store(true)
		}
	})
	return refused.Load()
}
