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

	mu      sync.Mutex
	running map[string]int // followers, by the group's name
	ended   map[string]time.Duration
}

func newActivity(changed *wait.Signal) *activity {
	return &activity{changed: changed, running: make(map[string]int), ended: make(map[string]time.Duration)}
}

// begin notes that a follower starts its commands.
func (a *activity) begin(group string) (end func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.running[group]++
	if a.running[group] == 1 {
		a.changed.Notify()
	}
	return func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.running[group]--
		if a.running[group] == 0 {
			a.ended[group] = boottime.Now()
			a.changed.Notify()
		}
	}
}

// Activity returns what the hooks of an ownership group, by name, are doing.
func (h *Hooks) Activity(group string) policy.Hooks {
	a := h.activity
	a.mu.Lock()
	defer a.mu.Unlock()
	// The first hooks after a start can run before the node knows their group.
	return policy.Hooks{Running: a.running[group]+a.running[""] > 0, Ended: a.ended[group]}
}
