package daemontest

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// MoveHook is a line of an instance with a hook that asks the Hosting for the instance's address. A file may only
// name programs that exist.
const MoveHook = `notify_master "/bin/true move"`

// A Hosting is a provider that delivers each instance's address to the machine whose hook has asked last.
// Any other hook does nothing. The zero value answers at once.
type Hosting struct {
	mu       sync.Mutex
	holders  map[string]*Machine // by instance
	requests []Request
	away     map[*Machine]bool
	habit    HookHabit
}

// A Request is one that has reached a Hosting.
type Request struct {
	From     *Machine
	Instance string
}

// A HookHabit says how MoveHook behaves. It always hides a failure.
type HookHabit struct {
	// Takes is the time until its request arrives.
	Takes time.Duration
	// Retries is how often it tries again, 2 s apart, while its machine is away.
	Retries int
	// Endless means that it keeps running afterwards.
	Endless bool
}

// SetHabit applies to the hooks that start from now on.
func (h *Hosting) SetHabit(habit HookHabit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.habit = habit
}

// Disconnect keeps a machine's requests from arriving.
func (h *Hosting) Disconnect(m *Machine) (reconnect func()) {
	set := func(away bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.away == nil {
			h.away = make(map[*Machine]bool)
		}
		h.away[m] = away
	}
	set(true)
	return func() { set(false) }
}

// Holder returns the machine that gets an instance's clients, or nil.
func (h *Hosting) Holder(instance string) *Machine {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.holders[instance]
}

// Assign is an operator's own request.
func (h *Hosting) Assign(instance string, to *Machine) { h.ask(Request{to, instance}) }

// Requests returns those that have arrived since the last call.
func (h *Hosting) Requests() (all []Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	all, h.requests = h.requests, nil
	return all
}

func (h *Hosting) ask(r Request) (arrived bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.away[r.From] {
		return false
	}
	if h.holders == nil {
		h.holders = make(map[string]*Machine)
	}
	h.holders[r.Instance], h.requests = r.From, append(h.requests, r)
	return true
}

// hostedHooks runs the hooks of one process. They die with it, as real ones do.
type hostedHooks struct{ *process }

func (p hostedHooks) Run(ctx context.Context, c script.Command) script.Result {
	succeeded, killed := script.Result{Exited: true, Text: "succeeded"}, script.Result{Text: "was killed"}
	if !slices.Contains(c.Argv, "move") {
		return succeeded
	}
	h, r := p.w.Hosting, Request{From: p.Machine}
	for _, variable := range c.Env {
		if name, found := strings.CutPrefix(variable, "RAFTVIP_INSTANCE="); found {
			r.Instance = name
		}
	}
	h.mu.Lock()
	habit := h.habit
	h.mu.Unlock()
	for try, pause := 0, habit.Takes; try <= habit.Retries; try, pause = try+1, 2*time.Second {
		if wait.Sleep(ctx, pause) != nil || p.isDead() {
			return killed
		}
		if h.ask(r) {
			p.w.Say("the provider delivers %s to %s", r.Instance, p.Name)
			break
		}
	}
	if habit.Endless {
		<-ctx.Done()
		return killed
	}
	return succeeded
}
