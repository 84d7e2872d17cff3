package announce

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// Obstacles are what keeps addresses from being announced here. They are not changed any more.
type Obstacles struct {
	// Addresses says why not, by address: another node is preferred that can.
	Addresses map[netip.Addr]string
	// Faults are those of instances with on_announce_failure fault, by name.
	Faults map[string][]string
}

// Obstacles returns the latest. It never blocks.
func (a *Announcers) Obstacles() *Obstacles {
	if a == nil {
		return &Obstacles{}
	}
	return a.obstacles.Load()
}

// publish makes the obstacles known. It is called with mu held.
func (a *Announcers) publish(now time.Duration) {
	var all Obstacles
	for _, key := range slices.Sorted(maps.Keys(a.tasks)) { // the same again is no news
		t := a.tasks[key]
		why := t.obstacle()
		switch {
		case t.gone, t.onFailure == config.FailureKeep:
		case t.onFailure == config.FailureFault:
			var seen policy.Take
			if why != "" {
				seen = policy.Take{Wanted: 1, Missing: 1, Reason: why}
			}
			// What has failed counts for a while when this node has stopped owning for it.
			if t.takes, seen = t.takes.Look(now, t.course.epoch != 0, "", seen); seen.Missing > 0 {
				if all.Faults == nil {
					all.Faults = make(map[string][]string)
				}
				all.Faults[t.instance] = append(all.Faults[t.instance], seen.Reason)
			}
		case why != "":
			if all.Addresses == nil {
				all.Addresses = make(map[netip.Addr]string)
			}
			for _, at := range t.addresses {
				all.Addresses[at.Address] = why
			}
		}
	}
	status := a.statusNow()
	a.status.Store(&status)
	if !reflect.DeepEqual(all, *a.obstacles.Load()) {
		a.obstacles.Store(&all)
		a.Changed()
	}
}

// obstacle says why the addresses are not delivered to this node, or would not be, or is "".
func (t *task) obstacle() string {
	switch {
	case t.course.failing():
		return "not announced: " + title(t.by) + ": " + t.failed
	case t.course.epoch == 0 && t.flight.failed > 0:
		return "could not be announced: " + title(t.by) + ": " + t.told.Unready
	}
	return ""
}

// Status is what is known of all announcers, by instance. It never blocks.
func (a *Announcers) Status() []api.Announcer {
	if a == nil {
		return nil
	}
	return *a.status.Load()
}

// catchUp has what is answered be about the present file and instances: a node that has just joined
// may not have looked since.
func (a *Announcers) catchUp() {
	file, instances := a.File(), a.Instances()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed {
		a.follow(file, unitsOf(file, instances))
		a.Look()
	}
}

// Check looks now whether this node could have the addresses delivered to it, and returns what is
// known then.
func (a *Announcers) Check(ctx context.Context) ([]api.Announcer, error) {
	if a == nil {
		return nil, nil
	}
	a.catchUp()
	a.mu.Lock()
	var asked []<-chan struct{}
	for _, t := range a.tasks {
		if !t.gone && !a.closed {
			t.flight.asked = true
			asked = append(asked, a.ask(context.Background(), t, message.Preflight))
		}
	}
	a.mu.Unlock()
	for _, answered := range asked {
		select {
		case <-answered:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.publish(boottime.Now())
	return a.Status(), nil
}

// Plan is what would be asked first if this node came to own everything.
func (a *Announcers) Plan() []api.AnnouncerPlan {
	if a == nil {
		return nil
	}
	a.catchUp()
	a.mu.Lock()
	defer a.mu.Unlock()
	var out []api.AnnouncerPlan
	for _, t := range a.tasks {
		if !t.gone {
			out = append(out, api.AnnouncerPlan{Announcer: title(t.by), Request: a.request(t, message.Ensure)})
		}
	}
	slices.SortFunc(out, func(x, y api.AnnouncerPlan) int {
		return cmp.Or(cmp.Compare(x.Request.Instance, y.Request.Instance), cmp.Compare(x.Announcer, y.Announcer))
	})
	return out
}

func (a *Announcers) statusNow() []api.Announcer {
	var out []api.Announcer
	for _, t := range a.tasks {
		if !t.gone {
			out = append(out, t.status())
		}
	}
	slices.SortFunc(out, func(x, y api.Announcer) int {
		return cmp.Or(cmp.Compare(x.Instance, y.Instance), cmp.Compare(x.Announcer, y.Announcer))
	})
	return out
}

func (t *task) status() api.Announcer {
	s := t.told
	s.Instance, s.Announcer, s.Wanted, s.Errors = t.instance, title(t.by), t.course.epoch != 0, maps.Clone(t.errors)
	for _, at := range t.addresses {
		s.Addresses = append(s.Addresses, at.Address)
	}
	return s
}
