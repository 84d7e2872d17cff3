package hook

import (
	"context"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// This file passes the duty to run hooks from a predecessor on this machine, and to a successor. A role that goes on
// runs no hook.

// An Inheritance says which notifications a predecessor has made. It has also run startup_script.
type Inheritance struct {
	// States has the last state of each subject. Backup also stands for Fault.
	States map[Subject]State
	// Unfinished are the positions of the commands that have ended with the predecessor, and must run again.
	// A FIFO's script then gets the present states.
	Unfinished map[config.Pos]bool
	// Lingering reports, for such a command, whether processes of that run are left. It runs again only after them.
	Lingering map[config.Pos]func() bool
	// failures are Reported.Failures. Those commands run again, because operators restart the daemon after a repair.
	failures map[Subject]map[string]script.Result
	// restarted means that the predecessor was a process of this node.
	restarted bool
}

// inherited is what a predecessor has run for the first state of a subject.
type inherited struct {
	done     done
	failures map[string]script.Result
	lingers  map[config.Pos]func() bool
}

// lingering returns a command's entry of Inheritance.Lingering, or nil.
func (i *inherited) lingering(c call) func() bool {
	if i == nil {
		return nil
	}
	return i.lingers[c.hook.Pos]
}

// in forgets the predecessor's processes once the inherited state has ended. They may be the application, and a later
// demotion must not wait for that.
func (i *inherited) in(now Present) *inherited {
	if i == nil || i.lingers == nil || i.done.is(now) {
		return i
	}
	return &inherited{i.done, i.failures, nil}
}

// covers reports whether the predecessor has reported a state.
func (i Inheritance) covers(now Present) bool {
	last, known := i.States[now.Subject]
	return known && (now.State == last || now.State == Fault && last == Backup)
}

// done returns the commands of a covered state that need not run.
func (i Inheritance) done(now Present) done {
	d := done{}.in(now)
	if i.restarted && now.Ownership.Repeat != 0 { // the peer has asked this process, before it took the hooks over
		return d
	}
	for _, c := range due(d, now) {
		if _, failed := i.failures[now.Subject][c.hook.Keyword]; !failed && !i.Unfinished[c.hook.Pos] {
			d = d.after(now, c)
		}
	}
	return d
}

// begin runs startup_script, or waits for the predecessor's end. It reports whether the hooks are this node's duty.
func (h *Hooks) begin(ctx context.Context) bool {
	if h.Inherit == nil {
		h.once(ctx, h.File().Startup)
		h.Started()
		return true
	}
	h.Started()
	var err error
	h.inheritance, err = h.Inherit(ctx)
	h.relieved.Store(err != nil)
	return err == nil
}

// takeInherited reports whether now is a subject's first state, and the predecessor has reported it.
func (h *Hooks) takeInherited(now Present) bool {
	if now.State == Unknown {
		return false
	}
	covered := h.inheritance.covers(now)
	delete(h.inheritance.States, now.Subject)
	if covered {
		h.followers[now.Subject].inherited.Store(&inherited{h.inheritance.done(now), h.inheritance.failures[now.Subject], h.inheritance.Lingering})
	}
	return covered
}

// Bequeath ends all notifications, including those of a stop, because a successor on this machine makes them.
func (h *Hooks) Bequeath() {
	h.relieved.Store(true)
	h.Wake()
}
