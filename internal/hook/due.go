package hook

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config"
)

// A call is a command that is to be run for a state.
type call struct {
	hook  *config.Hook
	words []string // appended arguments
	// key identifies the command. A command that a reload has changed gets a new key.
	key string
}

func newCall(h *config.Hook, words ...string) call {
	parts := slices.Concat([]string{h.Keyword, h.User, h.Group}, h.Argv)
	return call{hook: h, words: words, key: strings.Join(parts, "\x00")}
}

// stillDue reports whether a command that was started for one state is also wanted in another.
func (c call) stillDue(then, now Present) bool {
	fresh := done{state: then.State, owned: then.Ownership}
	return fresh.is(now) && slices.ContainsFunc(due(fresh, now), func(d call) bool { return d.key == c.key })
}

// done records the state for which commands have completed.
type done struct {
	state State
	owned Ownership
	lower uint64
	keys  []string
}

// due returns the commands that have not yet run for the subject's current state. The state's own
// command comes first, then notify, as in keepalived.
func due(d done, now Present) []call {
	var out []call
	add := func(h *config.Hook, words ...string) {
		if h != nil {
			out = append(out, newCall(h, words...))
		}
	}
	switch now.State {
	case Unknown:
		return nil
	case Master:
		add(now.Hooks.Master)
	case Backup:
		add(now.Hooks.Backup)
	case Fault:
		add(now.Hooks.Fault)
	case Stop:
		add(now.Hooks.Stop)
	case Deleted:
		add(now.Hooks.Deleted)
	}
	add(now.Hooks.Any, Event{now.Subject, string(now.State), now.Priority}.Words()...)
	d = d.in(now)
	out = slices.DeleteFunc(out, func(c call) bool { return slices.Contains(d.keys, c.key) })
	if now.State == Master && now.Lower > d.lower {
		add(now.Hooks.LowerPriority)
	}
	return out
}

// in returns what has completed for exactly this state. Two ownership periods are different states,
// because another node may have had the addresses in between.
func (d done) in(now Present) done {
	if d.is(now) {
		return d
	}
	return done{state: now.State, owned: now.Ownership, lower: now.Lower}
}

func (d done) is(now Present) bool {
	// The count of periods is 0 while an instance speaks no VRRP.
	samePeriod := d.owned.Term == now.Ownership.Term && d.owned.Period >= now.Ownership.Period
	sameOwnership := samePeriod && d.owned.Repeat == now.Ownership.Repeat
	return d.state == now.State && (now.State != Master || sameOwnership)
}

// repeatedBy reports whether the state differs only by a repetition of the commands for MASTER.
func (d done) repeatedBy(now Present) bool {
	differs := d.owned.Repeat != now.Ownership.Repeat
	d.owned.Repeat = now.Ownership.Repeat
	return differs && now.State == Master && d.is(now)
}

// without returns the record less the commands with some keywords.
func (d done) without(keywords []string) done {
	d.keys = slices.DeleteFunc(slices.Clone(d.keys), func(key string) bool {
		keyword, _, _ := strings.Cut(key, "\x00")
		return slices.Contains(keywords, keyword)
	})
	return d
}

// after returns the record updated with a command that completed for a state.
func (d done) after(now Present, c call) done {
	d = d.in(now)
	if c.hook == now.Hooks.LowerPriority {
		d.lower = now.Lower
		return d
	}
	d.keys = append(slices.Clone(d.keys), c.key)
	return d
}
