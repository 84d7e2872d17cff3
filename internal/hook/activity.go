package hook

import (
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// activity knows in which ownership groups the commands of a new state are running. Retries do not
// count, so a command that keeps failing delays a move only once.
type activity struct {
	changed *wait.Signal // may be nil

	mu sync.Mutex
	// running includes waiting, the wait for the hooks of the previous owner.
	running, waiting phase
}

// A phase has, by the name of a group, the number of followers in it and when the last one left it.
type phase map[string]occupancy

type occupancy struct {
	followers int
	ended     time.Duration
}

func newActivity(changed *wait.Signal) *activity {
	return &activity{changed: changed, running: phase{}, waiting: phase{}}
}

// enter notes that a follower begins a phase. leave may be called more than once.
func (a *activity) enter(p phase, group string) (leave func()) {
	a.count(p, group, 1)
	return sync.OnceFunc(func() { a.count(p, group, -1) })
}

func (a *activity) count(p phase, group string, change int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	o := p[group]
	wasEmpty := o.followers == 0
	if o.followers += change; o.followers == 0 {
		o.ended = boottime.Now()
	}
	if p[group] = o; wasEmpty || o.followers == 0 {
		a.changed.Notify()
	}
}

// Activity returns what the hooks of an ownership group, by name, are doing.
func (h *Hooks) Activity(group string) policy.Hooks {
	a := h.activity
	a.mu.Lock()
	defer a.mu.Unlock()
	return policy.Hooks{
		// The first hooks after a start can run before the node knows their group.
		Running: a.running[group].followers+a.running[""].followers > 0, Ended: a.running[group].ended,
		Waiting: a.waiting[group].followers > 0, Waited: a.waiting[group].ended,
	}
}
