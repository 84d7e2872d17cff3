package outage

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// This file measures what follows a takeover: the new owner's hooks, and the move at a cloud provider.

// longestHook is the time after which the end of a hook without a timeout is taken for the end of the service.
const longestHook = 10 * time.Minute

// A takeover is a group's last move, with the delays that have not ended.
type takeover struct {
	state.Move
	began   time.Time // on this node's clock
	lasting []cause.Delay
	// endless is set if a hook may never end, so that only its end is worth a figure.
	endless bool
	// checked is set if the owner's check needs an answer of the application. Any time without service is then an outage,
	// so the hooks get a figure only if hookFailed is set too.
	checked, hookFailed bool
}

// A delay has ended, and the history lacks it.
type delay struct {
	of     state.Move
	kind   cause.Delay
	length time.Duration
}

// sameMove also recognises a stand-in's entry, which gets its number later.
func sameMove(a, b state.Move) bool {
	return a.Group == b.Group && a.To == b.To && a.At.Equal(b.At) && a.Loss == b.Loss
}

// lastingIn returns the delays that an owner's report shows for a group.
func lastingIn(h health.NodeReport, t Group) (all []cause.Delay, endless bool) {
	for _, hook := range h.MasterHooks {
		if hook.Group == t.Name && hook.Phase != api.HookFailed {
			all, endless = []cause.Delay{cause.Hooks}, endless || hook.Phase == api.HookEndless
		}
	}
	if slices.ContainsFunc(h.Announcers, func(a api.Announcer) bool {
		return a.ByAPI && a.Wanted && !a.Here && slices.ContainsFunc(t.State.Instances, func(in state.Instance) bool { return in.Name == a.Instance })
	}) {
		all = append(all, cause.Delivery)
	}
	return all, endless
}

// observe takes the delays that last now, and returns those that have ended.
func (t *takeover) observe(now time.Time, lasting []cause.Delay, endless bool) (ended []delay) {
	age := now.Sub(t.began)
	if hookIsTheService := t.endless && age > longestHook; hookIsTheService {
		t.lasting = nil
	}
	for _, kind := range t.lasting {
		harmless := kind == cause.Hooks && t.checked && !t.hookFailed
		if !slices.Contains(lasting, kind) && age >= shortestOutage && !harmless {
			ended = append(ended, delay{t.Move, kind, age})
		}
	}
	// What begins later is no part of the move.
	t.lasting = slices.DeleteFunc(lasting, func(kind cause.Delay) bool { return age > outageSlack && !slices.Contains(t.lasting, kind) })
	t.endless = endless
	return ended
}

// followTakeover measures the delays of a group's last move. It reports whether this node has to poll again.
func (r *recorder) followTakeover(t Group, reports map[string]health.Seen) bool {
	now, last := time.Now(), r.takeovers[t.ID]
	if !sameMove(last.Move, t.Last) {
		if !last.endless {
			r.outages.addDelays(last.observe(now, nil, false))
		}
		// The entry has the time of the new owner's clock. One that arrives late is not measured.
		last = takeover{Move: t.Last, began: now.Add(-max(now.Sub(t.Last.At)-reports[r.Self].Offset, 0))}
	}
	owner, _ := r.Cluster().NodeByName(last.To)
	if h := reports[owner.ID]; h.Age > policy.MaxReportAge && owner.ID != r.Self {
		last.lasting = nil
	} else {
		last.checked = h.In(t.ID).ChecksAnswers()
		last.hookFailed = last.hookFailed || slices.ContainsFunc(h.MasterHooks, func(hook api.MasterHook) bool { return hook.Group == t.Name && hook.Result != "" })
		lasting, endless := lastingIn(h.NodeReport, t)
		r.outages.addDelays(last.observe(now, lasting, endless))
	}
	r.takeovers[t.ID] = last
	return len(last.lasting) > 0 && !last.endless
}

func (l *Log) addDelays(ended []delay) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range ended {
		l.notes = appendBounded(l.notes, note{d.of, d.kind.Clause(d.length)})
	}
}
