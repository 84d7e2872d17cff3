package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/policy"
)

// On the wire, the check URL is one of the services and the required URL is a term of each instance, because
// 1.1.0 reads them there. This file gives all signals one shape.

// Failures returns the signals that fail in a report, each once.
func (h GroupReport) Failures() (all policy.Failures) {
	for _, s := range h.Services {
		if s.State == api.ServiceDown {
			all = append(all, failureOfService(s))
		}
	}
	for _, in := range h.Check.Instances {
		for _, t := range in.Terms {
			if t.Failing() {
				all = append(all, failureOfTerm(t))
			}
		}
	}
	slices.SortFunc(all, func(a, b policy.Failure) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Effect, b.Effect))
	})
	return slices.Compact(all)
}

func failureOfService(s api.Service) policy.Failure {
	f := policy.Failure{Source: policy.Service, Name: display.Clean(s.Name), Effect: policy.RanksLast}
	if s.IsCheck() {
		f.Source = policy.URL
	}
	// systemd reports a failure at once. One that took time to confirm was found by a poll, and may have begun
	// just after the poll before.
	if poll := time.Second; s.Unnoticed > 0 {
		f.Unnoticed = poll + time.Duration(s.Unnoticed*float64(time.Second))
	}
	return f
}

// failureOfTerm relies on the kinds of terms being the words of the sources.
func failureOfTerm(t check.Term) policy.Failure {
	f := policy.Failure{Source: policy.Source(display.Clean(t.Kind)), Name: display.Clean(t.Name), Effect: policy.MayNotOwn}
	switch {
	case t.SelectsOwner:
		f.Effect = policy.Unselected
	case t.Weight != 0:
		f.Effect = policy.LowersPriority
	}
	return f
}

// penalty returns what the failing checks take off the priority.
func (h GroupReport) penalty() (sum int) {
	for _, in := range h.Check.Instances {
		sum += in.Healthy() - in.Effective
	}
	return sum
}

// justStarted names a service or check that is new, or returns "".
func (h GroupReport) justStarted() string {
	if i := slices.IndexFunc(h.Services, func(s api.Service) bool { return s.State == api.ServiceNew }); i >= 0 {
		return failureOfService(h.Services[i]).String()
	}
	return ""
}

// delayedRouter names a virtual router of a group that is in its start-up delay, or returns "". The delay may cover the start of an application.
func (h NodeReport) delayedRouter(ofGroup []state.Instance) string {
	for _, in := range ofGroup {
		if h.VRRP[in.Name].Delayed {
			return "VRRP router"
		}
	}
	return ""
}

// lastWorked is policy.Node.LastWorked. It leaves out the failures that have cost clients nothing.
func (h GroupReport) lastWorked() (last policy.LastWorked) {
	for _, s := range h.Services {
		unseen := time.Duration(s.Unseen * float64(time.Second))
		if stillServes := (s.AwaitsMove() || s.Held) && unseen == 0; s.State == api.ServiceDown && !stillServes {
			f := failureOfService(s)
			last.Note(f.Effect, s.Since.Add(-max(f.Unnoticed, unseen)))
		}
	}
	served := h.ChecksAnswers() && api.AllPass(h.Services)
	for _, in := range h.Check.Instances {
		for _, t := range in.Terms {
			sideCheck := served && t.Kind == check.KindScript && !t.SelectsOwner
			if t.Failing() && !sideCheck {
				last.Note(failureOfTerm(t).Effect, cmp.Or(t.LastPassed, t.Since))
			}
		}
	}
	return last
}

// ChecksAnswers reports whether the node runs a check of the cluster that shows whether it serves.
func (h GroupReport) ChecksAnswers() bool {
	return slices.ContainsFunc(h.Services, api.Service.ShowsAnswers)
}
