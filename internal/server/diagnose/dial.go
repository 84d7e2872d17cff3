package diagnose

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/wait"
)

// EchoPayload returns the large data with which doctor tests a connection.
func EchoPayload(_ context.Context, in api.DoctorPayload) (api.DoctorPayload, error) {
	if len(in.Padding) > doctor.PayloadSize {
		return api.DoctorPayload{}, state.Refuse(state.CodeBadRequest, "", "padding: must be at most %d bytes", doctor.PayloadSize)
	}
	return in, nil
}

// Dial connects to members in parallel, each over a new connection.
func (doc *Doctor) Dial(ctx context.Context, in api.DoctorDial) ([]doctor.Dial, error) {
	targets, err := doc.membersOf(in.To)
	if err != nil {
		return nil, err
	}
	return wait.InParallel(targets, func(n state.NodeRecord) doctor.Dial { return doc.dialMember(ctx, n) }), nil
}

// membersOf returns the members with these IDs. Requests name nodes instead of addresses, so that
// doctor can contact only members.
func (doc *Doctor) membersOf(ids []string) ([]state.NodeRecord, error) {
	if len(ids) > doctor.MaxNodes {
		return nil, state.Refuse(state.CodeBadRequest, "", "%d nodes: must be at most %d", len(ids), doctor.MaxNodes)
	}
	s := doc.Node.LastKnownState()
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

func (doc *Doctor) dialMember(ctx context.Context, n state.NodeRecord) doctor.Dial {
	out := doctor.Dial{To: n.ID}
	caller := doc.Node.NewCaller()
	defer caller.Close()
	bounded, cancel := context.WithTimeout(ctx, doctorDial)
	defer cancel()
	for _, took := range []*time.Duration{&out.Connected, &out.RTT} { // the first request also connects
		var start time.Time
		err := forward.RetryUntilKnown(bounded, func() error {
			start = time.Now()
			return caller.Call(bounded, n.Address, api.PathDoctorTime, struct{}{}, new(api.DoctorTime))
		})
		if err != nil {
			out.Error, out.Cause = dialError(err, n.Address, doctorDial), causeOf(ctx, doc.Host, err, n.Address)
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
