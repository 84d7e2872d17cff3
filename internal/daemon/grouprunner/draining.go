package grouprunner

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
)

// failsBeside reports whether this node leaves the group to a member because of a failure. A service that has
// exited counts before systemd says that it crashed, because the negotiation of a drain would prolong its outage.
func (a *advice) failsBeside(member string) bool {
	own, other := health.GroupReport{Check: a.report(), Services: a.services()}, a.here()[member].GroupReport
	for i, s := range own.Services {
		if !s.IsCheck() && a.Services.Exited(s.Name) {
			own.Services[i].Cause = api.ServiceCrashed
		}
	}
	return own.FailsBeside(other)
}

// Tracked implements connections.Node.
func (s *Set) Tracked(group string) []string {
	if t := s.running(group); t != nil {
		return service.Of(t.State().Instances, s.file.Config(), s.Node.LastKnownState())
	}
	return nil
}

// EndKeepAlives implements connections.Node.
func (s *Set) EndKeepAlives(ctx context.Context, name string, d service.Drain) api.ProxyReload {
	return s.Services.EndKeepAlives(ctx, name, d)
}

// Outlook implements connections.Node.
func (s *Set) Outlook(group string) (o connections.Outlook) {
	t := s.running(group)
	if t == nil {
		return o
	}
	own := health.GroupReport{Services: t.advice.services()}
	early := false
	for _, one := range own.Services {
		switch {
		case one.State != api.ServiceDown:
		case s.Services.StopPending(one.Name):
			o.Stopping++
			_, crosses := s.Turn(one)
			o.Waited, early = max(o.Waited, time.Since(one.Since)), early || crosses
		default:
			o.Down++
		}
	}
	if owner, known := t.advice.here()[t.members.group.Status().LeaderID]; known {
		o.Failure, o.Awaited = own.FailureAfterMove(owner.GroupReport), owner.WaitsForTurn()
	}
	// Only a leader knows which members are connected, so the age of a report decides.
	o.OtherServes = slices.ContainsFunc(t.advice.Candidates(t.State(), func(string) bool { return true }, false), func(n policy.Node) bool {
		n.Ready = true // an owner serves on while its checks start anew after a reload
		eligible, _ := policy.Eligible(n)
		return eligible && !n.Self && (early || len(n.Failures.Down()) <= o.Down)
	})
	return o
}
