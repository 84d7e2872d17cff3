package announce

import (
	"cmp"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/probe"
	"github.com/raftvip/raftvip/internal/announce/schedule"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// pollInterval is how often the state is read without a notification.
	pollInterval = time.Second
	// renewals is how many updates a driver gets per lease period. minRenewal is the shortest
	// interval between them.
	renewals   = 3
	minRenewal = 5 * time.Millisecond
)

// Config holds the dependencies of Announcers.
type Config struct {
	Log *slog.Logger
	// Node is the name of this node.
	Node string
	// File returns the node's configuration file as last read.
	File func() *config.Config
	// Instances returns the cluster's instances as this node sees them.
	Instances func() []Instance
	// Lease returns the term in which this node owns a group and the end of the lease on the
	// boottime clock. Both are 0 if this node is not the owner.
	Lease func(group string) (term uint64, until time.Duration)
	// Now is the clock of the lease; nil means boottime.Now.
	Now    func() time.Duration
	Runner Runner
	// Sockets are for health checks.
	Sockets probe.Sockets
	// Note adds text to the group's newest history entry, which names this node as the owner.
	Note func(group, text string)
	// Snapshots says when the results of File and Instances may have changed. Changed is notified
	// when the result of Obstacles changes, or the progress of a cloud's move.
	Snapshots, Changed *wait.Signal

	// The fields below may be nil.

	// Peers returns the announcers of the other nodes that can own, by node name.
	Peers func() map[string][]api.Announcer
	// Apart reports whether a group misses its peer under tiebreak cloud, and ApartRouted under tiebreak routed.
	Apart, ApartRouted func(group string) bool
	// Useless reports whether this node could serve no client of a group.
	Useless func(group string) bool
	// Indispensable reports whether no other node could serve a group's clients as well. guarded means that only an owner answers.
	Indispensable func(group string, guarded bool) bool
	// OpenCloud replaces the program raftvip-cloud in a simulation.
	OpenCloud func(message.Cloud) Driver
}

// Announcers runs the announcers of one node.
type Announcers struct {
	Config
	woken   chan struct{} // cap 1
	running sync.WaitGroup
	// obstacles, status and observations are snapshots for readers that must not block.
	observations atomic.Pointer[map[string]schedule.Observation]
	obstacles    atomic.Pointer[Obstacles]
	status       atomic.Pointer[[]api.Announcer]

	// reading is held from reading the instances until the tasks follow them, so that an older
	// state never replaces a newer one.
	reading sync.Mutex

	mu    sync.Mutex
	tasks map[string]*task // by unit.key
	// drivers are by driverKey, renewals by group.
	drivers  map[string]*opened
	renewals map[string]renewal
	polled   time.Duration // time of the last call of Instances
	needed   bool          // the file configures announcers
	closed   bool
	peers    map[string][]api.Announcer // as of the last read
}

// An opened is a driver that a task uses.
type opened struct {
	Driver
	kind
	// before is closed when the driver that this one replaces has ended. It is nil if there is
	// none.
	before <-chan struct{}
}

// A renewal records the last lease update sent to a group's drivers.
type renewal struct {
	epoch uint64
	at    time.Duration // due time of the next update
}

// New returns the announcers of a node. They send no request before Run.
func New(c Config) *Announcers {
	if c.Now == nil {
		c.Now = boottime.Now
	}
	a := &Announcers{Config: c, woken: make(chan struct{}, 1), tasks: make(map[string]*task), drivers: make(map[string]*opened), renewals: make(map[string]renewal)}
	c.Snapshots.Subscribe(wait.Token(a.woken))
	a.obstacles.Store(&Obstacles{})
	a.observations.Store(new(map[string]schedule.Observation))
	a.status.Store(new([]api.Announcer))
	return a
}

// Wake wakes the loop to read the state again. It never blocks.
func (a *Announcers) Wake() { wait.Notify(a.woken) }

// Run keeps the network in line with this node's ownership. The caller closes released once the
// node has given up every group. Run returns when all drivers have ended.
func (a *Announcers) Run(released <-chan struct{}) {
	if a == nil {
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	var patience <-chan time.Time
	for ends := false; !ends || a.releasing(); {
		refresh := true
		select {
		case <-a.woken:
		case <-timer.C:
			refresh = false
		case <-released:
			ends, released, patience = true, nil, time.After(stopbudget.Drivers)
		case <-patience:
			a.Log.Warn("stopping before all announcers have released their addresses")
			a.close()
			return
		}
		timer.Reset(a.iterate(refresh))
	}
	a.close()
}

// releasing reports whether a release request is still pending.
func (a *Announcers) releasing() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.state.Releasing() {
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

// iterate runs one iteration of the loop and returns the delay until the next.
func (a *Announcers) iterate(refresh bool) time.Duration {
	now := a.Now()
	if refresh = refresh || now-a.polled >= pollInterval; refresh {
		a.polled = now
		a.read()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next := min(pollInterval, a.renew(now))
	for key, t := range a.tasks {
		now = a.advance(t)
		next = min(next, a.tick(t, now))
		if t.gone && t.state.Idle() {
			t.cancel()
			delete(a.tasks, key)
		}
	}
	a.closeUnused()
	a.publish(now)
	switch {
	case len(a.tasks) == 0 && !a.needed:
		return time.Hour // a change of the file wakes the loop
	case next >= pollInterval:
		return wait.UntilAligned(pollInterval)
	}
	return max(next, time.Millisecond)
}

// read updates the tasks from the current file and instances.
func (a *Announcers) read() {
	a.reading.Lock()
	defer a.reading.Unlock()
	file := a.File()
	units := unitsOf(file, a.Instances())
	var peers map[string][]api.Announcer
	if a.Peers != nil && len(units) > 0 {
		peers = a.Peers()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed {
		a.peers = peers
		a.follow(file, units)
	}
}

// Withdrawn reports whether the probe ports of the instances that have left a group are closed. The
// group's lease goes on, so the guard does not silence them. Other announcers get their release
// request, but a hand-off never waits for the network.
func (a *Announcers) Withdrawn(group string) bool {
	if a == nil {
		return true
	}
	a.catchUp()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.group == group && t.gone && t.state.MayListen() {
			return false
		}
	}
	return true
}

// follow updates the tasks to match the units. The caller holds mu.
func (a *Announcers) follow(file *config.Config, units []unit) {
	a.needed = !file.OnlyARP()
	for _, t := range a.tasks {
		t.gone = true
	}
	sharing := make(map[string]int) // by driverKey
	for _, u := range units {
		sharing[driverKey(u.by, u.instance)]++
	}
	for _, u := range units {
		k := a.kindOf(file, u.by, u.instance)
		if u.by.Kind == config.AnnounceCloud {
			k.Verify = file.CloudOf(u.by).VerifyEvery(sharing[driverKey(u.by, u.instance)])
		}
		d := a.driver(driverKey(u.by, u.instance), k)
		t := a.tasks[u.key()]
		if t == nil {
			t = newTask()
			a.tasks[u.key()] = t
		}
		a.configure(t, u, k, d)
	}
}

// driver returns the driver for a key and kind. If its settings have changed, the old driver ends
// first. The caller holds mu.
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

// end closes a driver in the background. The returned channel is closed when it has ended.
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

// An ownership is the result of Config.Lease.
type ownership struct {
	epoch uint64
	until time.Duration
}

// leaseOf returns this node's current ownership of a group.
func (a *Announcers) leaseOf(group string) ownership {
	epoch, until := a.Lease(group)
	if until <= a.Now() {
		return ownership{}
	}
	return ownership{epoch, until}
}

// renew sends the lease updates that are due and returns the delay until the next. The caller holds
// mu.
func (a *Announcers) renew(now time.Duration) time.Duration {
	drivers := make(map[string]map[*opened]bool)
	for _, t := range a.tasks {
		if drivers[t.group] == nil {
			drivers[t.group] = make(map[*opened]bool)
		}
		drivers[t.group][t.driver] = true
	}
	next := pollInterval
	for group, of := range drivers {
		last, l := a.renewals[group], a.leaseOf(group)
		if l.epoch == last.epoch && (l.epoch == 0 || now < last.at) {
			if l.epoch != 0 {
				next = min(next, last.at-now)
			}
			continue
		}
		epoch := cmp.Or(l.epoch, last.epoch) // without a lease, report the end of the previous one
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
