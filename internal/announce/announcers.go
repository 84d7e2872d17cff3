package announce

import (
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/probe"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// lookAgain is how often everything is looked at though nothing was told.
	lookAgain = time.Second
	// releasePatience is how long drivers may take to give up addresses when the daemon stops.
	releasePatience = 5 * time.Second
	// renewals is how often drivers are told of a lease while it lasts, minRenewal the shortest
	// time in between.
	renewals   = 3
	minRenewal = 5 * time.Millisecond
)

// Config is what announcers go by.
type Config struct {
	Log *slog.Logger
	// Node is the name of this node.
	Node string
	// File is the node's file as last read.
	File func() *config.Config
	// Instances are the cluster's, and what this node is to them.
	Instances func() []Instance
	// Lease is the term in which this node owns a group, and until when, as boottime.Now; 0 and 0
	// if it does not.
	Lease  func(group string) (term uint64, until time.Duration)
	Runner Runner
	// Sockets are for health checks.
	Sockets probe.Sockets
	// Note has something added to the history of a group's newest owner, which is this node.
	Note func(group, text string)
	// Changed is called when Obstacles has news. It must not block.
	Changed func()
}

// Announcers are those of one node.
type Announcers struct {
	Config
	woken   chan struct{} // cap 1
	running sync.WaitGroup
	// obstacles and status are the latest, for those who must not wait.
	obstacles atomic.Pointer[Obstacles]
	status    atomic.Pointer[[]api.Announcer]

	mu    sync.Mutex
	tasks map[string]*task // by unit.key
	// drivers are by driverKey, renewals by group.
	drivers  map[string]*opened
	renewals map[string]renewal
	looked   time.Duration // when Instances was asked last
	needed   bool          // by the file
	closed   bool
}

// An opened driver is one that some task needs.
type opened struct {
	Driver
	kind
	// before is closed when the one in whose place it came has ended; nil: there was none.
	before <-chan struct{}
}

// A renewal is what drivers were told of a group's lease.
type renewal struct {
	epoch uint64
	at    time.Duration // of the next
}

// New makes the announcers of a node. Nothing is asked before Run.
func New(c Config) *Announcers {
	a := &Announcers{Config: c, woken: make(chan struct{}, 1), tasks: make(map[string]*task), drivers: make(map[string]*opened), renewals: make(map[string]renewal)}
	a.obstacles.Store(&Obstacles{})
	a.status.Store(new([]api.Announcer))
	return a
}

// Look says that something may have changed. It never blocks.
func (a *Announcers) Look() {
	if a == nil {
		return
	}
	wait.Notify(a.woken)
}

// Run has the network follow what this node owns, until released is closed: then this node has
// given everything up. It returns when no driver is left.
func (a *Announcers) Run(released <-chan struct{}) {
	if a == nil {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var patience <-chan time.Time
	for ends := false; !ends || a.releasing(); {
		look := true
		select {
		case <-a.woken:
		case <-timer.C:
			look = false
		case <-released:
			ends, released, patience = true, nil, time.After(releasePatience)
		case <-patience:
			a.Log.Warn("stopping before all announcers have given up their addresses")
			a.close()
			return
		}
		timer.Reset(a.turn(look))
	}
	a.close()
}

// releasing tells whether a driver has still to give up addresses.
func (a *Announcers) releasing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.course.next == message.Release || t.course.asked == message.Release {
			return true
		}
	}
	return false
}

// close ends all drivers, and waits for them.
func (a *Announcers) close() {
	a.mu.Lock()
	a.closed = true
	for _, t := range a.tasks {
		t.cancel()
	}
	for _, d := range a.drivers {
		a.running.Go(d.Close)
	}
	a.mu.Unlock()
	a.running.Wait()
}

// turn does what is due, and returns when to do that again.
func (a *Announcers) turn(look bool) time.Duration {
	now := boottime.Now()
	if look = look || now-a.looked >= lookAgain; look {
		a.looked = now
		file, instances := a.File(), a.Instances()
		a.mu.Lock()
		a.follow(file, unitsOf(file, instances))
		a.mu.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next := min(lookAgain, a.renew(now))
	for key, t := range a.tasks {
		now = a.advance(t, false)
		next = min(next, a.step(t, now))
		if t.gone && t.course.next == "" && t.course.asked == "" {
			t.cancel()
			delete(a.tasks, key)
		}
	}
	a.closeUnused()
	a.publish(now)
	switch {
	case len(a.tasks) == 0 && !a.needed:
		return time.Hour // a change of the file is told
	case next >= lookAgain:
		return wait.UntilAligned(lookAgain)
	}
	return max(next, time.Millisecond)
}

// follow brings the tasks in line with what is wanted. It is called with mu held.
func (a *Announcers) follow(file *config.Config, units []unit) {
	a.needed = slices.ContainsFunc(file.Instances, (*config.Instance).NeedsAnnouncers)
	for _, t := range a.tasks {
		t.gone = true
	}
	for _, u := range units {
		k := a.kindOf(file, u.by, u.instance)
		d := a.driver(driverKey(u.by, u.instance), k)
		t := a.tasks[u.key()]
		if t == nil {
			t = &task{}
			a.tasks[u.key()] = t
		}
		changed := t.driver != d || !sameAddresses(t.addresses, u.addresses)
		t.unit, t.kind, t.driver, t.gone = u, k, d, false
		if changed {
			t.flight.at, t.takes = 0, policy.Takes{}
		}
		a.advance(t, changed)
	}
}

// driver returns the driver of that key and kind. One with other settings ends first. It is called
// with mu held.
func (a *Announcers) driver(key string, k kind) *opened {
	old := a.drivers[key]
	if old != nil && reflect.DeepEqual(old.settings, k.settings) {
		return old
	}
	d := &opened{Driver: k.open(), kind: k}
	a.drivers[key] = d
	if old != nil {
		d.before = a.end(old)
	}
	return d
}

// end closes a driver. What it returns is closed when nothing of it is left.
func (a *Announcers) end(d *opened) <-chan struct{} {
	ended := make(chan struct{})
	a.running.Go(func() {
		defer close(ended)
		d.Close()
	})
	return ended
}

// closeUnused ends the drivers that no task needs. It is called with mu held.
func (a *Announcers) closeUnused() {
	used := make(map[*opened]bool)
	for _, t := range a.tasks {
		used[t.driver] = true
	}
	for key, d := range a.drivers {
		if !used[d] {
			delete(a.drivers, key)
			a.end(d)
		}
	}
}

// leaseOf is what this node is to a group now.
func (a *Announcers) leaseOf(group string) level {
	epoch, until := a.Lease(group)
	if until <= boottime.Now() {
		return level{}
	}
	return level{epoch, until}
}

// advance gives a task the present lease, and returns the present time. It reads the clock after
// the lease: with an earlier time, a lease that ends in between would look given up by plan.
func (a *Announcers) advance(t *task, changed bool) time.Duration {
	l := a.levelOf(t)
	now := boottime.Now()
	t.begin(now, l, changed)
	return now
}

// levelOf is what this node is to the addresses of a task.
func (a *Announcers) levelOf(t *task) level {
	if !t.owned || t.gone {
		return level{}
	}
	return a.leaseOf(t.group)
}

// renew has the drivers told of the leases that are due, and returns when the next one is. It is
// called with mu held.
func (a *Announcers) renew(now time.Duration) time.Duration {
	drivers := make(map[string]map[*opened]bool)
	for _, t := range a.tasks {
		if drivers[t.group] == nil {
			drivers[t.group] = make(map[*opened]bool)
		}
		drivers[t.group][t.driver] = true
	}
	next := lookAgain
	for group, of := range drivers {
		told, l := a.renewals[group], a.leaseOf(group)
		if l.epoch == told.epoch && (l.epoch == 0 || now < told.at) {
			if l.epoch != 0 {
				next = min(next, told.at-now)
			}
			continue
		}
		epoch := l.epoch
		if epoch == 0 {
			epoch = told.epoch // that one has ended
		}
		for d := range of {
			d.Renew(group, epoch)
		}
		pause := max((l.until-now)/renewals, minRenewal)
		a.renewals[group] = renewal{l.epoch, now + pause}
		if l.epoch != 0 {
			next = min(next, pause)
		}
	}
	return next
}
