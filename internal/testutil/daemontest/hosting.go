package daemontest

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/arrivals"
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
	queue    []queuedRequest
	away     map[*Machine]bool
	habit    HookHabit
	// clients has the instance of each address that has clients.
	clients map[netip.Addr]string
	// extra has the machines that get a packet for any address each second, wherever the provider delivers.
	extra map[*Machine]bool
	// walled has the machines that answer no client.
	walled map[*Machine]bool
}

// A Request is one that has reached a Hosting.
type Request struct {
	From     *Machine
	Instance string
}

// A HookHabit says how MoveHook behaves. It hides a failure of its request.
type HookHabit struct {
	// Takes is the time until its request arrives.
	Takes time.Duration
	// Awaits, if not nil, holds the request back until it is closed.
	Awaits <-chan struct{}
	// Retries is how often it tries again, 2 s apart, while its machine is away.
	Retries int
	// Endless means that it keeps running afterwards.
	Endless bool
	// Queues means that it ends at once, and that the provider takes that time. Lost means that its request has no effect.
	Queues, Lost bool
	// Fails means that it exits with 1, without a request.
	Fails bool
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

// AddClients sends a packet to an instance's address each second.
func (h *Hosting) AddClients(instance string, addr netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.clients == nil {
		h.clients = make(map[netip.Addr]string)
	}
	h.clients[addr] = instance
}

// AddNeighbour sends a machine a packet for any address each second, without the provider. The machine does not answer it.
func (h *Hosting) AddNeighbour(m *Machine) (remove func()) {
	set := func(has bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.extra == nil {
			h.extra = make(map[*Machine]bool)
		}
		h.extra[m] = has
	}
	set(true)
	return func() { set(false) }
}

// Serves reports whether a machine answers for an address, and gets its clients.
func (w *World) Serves(m *Machine, addr netip.Addr) bool {
	return slices.Contains(w.Answering(addr), m) && w.Hosting.matches(m, arrivals.Filter{To: []netip.Addr{addr}, Answers: true})
}

// Answering returns the machines that answer for an address.
func (w *World) Answering(addr netip.Addr) []*Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.holders[addr])
}

// Wall has a machine's firewall drop the packets of its clients for the rest of the test.
func (h *Hosting) Wall(m *Machine) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.walled = map[*Machine]bool{m: true}
}

func (h *Hosting) matches(m *Machine, f arrivals.Filter) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked()
	for addr, instance := range h.clients {
		if h.holders[instance] == m && !h.away[m] && (len(f.To) == 0 || slices.Contains(f.To, addr)) {
			return !f.Answers || !h.walled[m]
		}
	}
	return h.extra[m] && !f.Answers
}

// watchArrivals is arrivals.Watch.
func (p *process) watchArrivals(ctx context.Context, f arrivals.Filter, arrived func()) error {
	for wait.Sleep(ctx, arrivals.Window) == nil {
		if h := p.w.Hosting; h != nil && !p.isDead() && len(f.Links) > 0 && h.matches(p.Machine, f) {
			arrived()
		}
	}
	return nil
}

// A queuedRequest takes effect at its time.
type queuedRequest struct {
	Request
	due time.Time
}

func (h *Hosting) enqueue(r Request, takes time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.requests, h.queue = append(h.requests, r), append(h.queue, queuedRequest{r, time.Now().Add(takes)})
}

func (h *Hosting) settleLocked() {
	for len(h.queue) > 0 && !h.queue[0].due.After(time.Now()) {
		h.holders[h.queue[0].Instance], h.queue = h.queue[0].From, h.queue[1:]
	}
}

// Holder returns the machine that gets an instance's clients, or nil.
func (h *Hosting) Holder(instance string) *Machine {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.settleLocked()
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
	if habit.Fails {
		return script.Result{Exited: true, Status: 1, Text: "exited with status 1"}
	}
	if habit.Queues {
		h.enqueue(r, habit.Takes)
	}
	if habit.Queues || habit.Lost {
		return succeeded
	}
	if habit.Awaits != nil {
		select {
		case <-habit.Awaits:
		case <-ctx.Done():
			return killed
		}
	}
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
