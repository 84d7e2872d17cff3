// Package service follows the systemd services and URLs that decide which node should own.
//
// The unit raftvip-track@.service keeps a marker file while its service is up. systemd stops that
// unit before the service, so the addresses can move while the service still works. The marker is only the
// fast signal: systemd's own state overrules it, and the service's processes show whether it hangs. The states are
// advice: they can start a hand-over, and never grant one. DESIGN.md gives the reasons.
package service

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// setUpWithin limits the calls of systemctl for one service.
	setUpWithin = 30 * time.Second
	// retryAfter is the pause before the markers are watched again.
	retryAfter = 5 * time.Second
)

// ErrNotFound means that the machine has no such service. It is tracked as soon as it is installed.
var ErrNotFound = errors.New("the machine has no such service")

// A Manager knows the services of a machine.
type Manager interface {
	// Track sets up the tracking of a service, and never starts the service. Untrack undoes that.
	Track(ctx context.Context, name string) error
	Untrack(ctx context.Context, name string) error
	// Marker returns when the marker of a tracked service was made, or zero if there is none.
	Marker(name string) time.Time
	// Watch calls changed once, and then whenever a marker may have changed, until ctx ends.
	Watch(ctx context.Context, changed func()) error
	// Show asks systemd about any service.
	Show(ctx context.Context, name string) (Unit, error)
	// ServiceOf returns the service that has the cgroup with an ID, or "".
	ServiceOf(cgroup uint64) string
	// Processes yields the processes in some cgroups, the youngest of each first.
	Processes([]Cgroup) iter.Seq[Process]
	// AwaitExit waits for the end of the main process of a unit, which must have one and a cgroup.
	AwaitExit(ctx context.Context, u Unit) Exit
	// EndKeepAlives reloads a known proxy, plans that, or says why it does not.
	EndKeepAlives(ctx context.Context, name string, d Drain) api.ProxyReload
	// Request checks a URL on the loopback once.
	Request(ctx context.Context, url string) error
}

// A Config holds the dependencies of a Tracker.
type Config struct {
	Manager   Manager
	Sockets   Sockets
	File      File
	Cluster   Cluster
	IsVirtual func(netip.Addr) bool
	// Owning reports whether this node owns any addresses.
	Owning func() bool
	// BoundElsewhere returns Untracked.Bound of the other members' last reports. If it is nil, untracked services are ignored.
	BoundElsewhere func() []Bound
	// Changed is notified when a state or a port has changed.
	Changed *wait.Signal
	// Returned, if not nil, is called when a service that went down at some time is up. down is zero if it has not run before. It must neither block nor call the Tracker.
	Returned func(name string, down time.Time)
	Log      *slog.Logger
}

// A Tracker knows the state of this node's tracked services.
//
// The first use of a name creates its entry in all (getLocked). Run then asks systemd and sets up the tracking (verifyDue).
// Run deletes the entry when neither the file nor the cluster names the service (dropOthers). The type tracked lists the states of an entry.
//
// Invariants:
//   - An entry changes only under mu, and only in update, which ends with judge. notePoll is the exception: it writes only seenAt and listened.
//   - Marker is the only method of the Manager that is called under mu, so a slow systemd blocks no reader.
//   - Only ask postpones askAt. It does so before the question, so a change during the question causes another one.
//   - A service has at most one exit watch that is not cancelled.
type Tracker struct {
	Config
	woken             wait.Token
	ports             portList
	reloads           reloads
	checked, required urlWatch
	untracked         atomic.Pointer[Untracked]
	// unattributed is set if the kernel does not say which service a socket belongs to.
	unattributed atomic.Bool
	// loops and exitWatches belong to Run.
	loops       sync.WaitGroup
	exitWatches map[string]context.CancelFunc

	mu  sync.Mutex
	all map[string]*tracked
}

// New returns a Tracker.
func New(c Config) *Tracker {
	c.Sockets = &sharedSockets{sockets: c.Sockets}
	t := &Tracker{Config: c, woken: make(wait.Token, 1), all: make(map[string]*tracked), ports: portList{overflowed: make(map[uint16]time.Time)}}
	t.exitWatches, t.reloads.last = make(map[string]context.CancelFunc), make(map[string]time.Time)
	t.checked = urlWatch{of: func(s state.Settings) string { return s.Check }, timeout: checkTimeout}
	t.required = urlWatch{of: func(s state.Settings) string { return s.Require }, timeout: requireTimeout}
	return t
}

// Notify tells the Tracker that the file or the cluster may have changed.
func (t *Tracker) Notify() { t.woken.Notify() }

// Ranking returns all that ranks this node last for some instances while it is down: the services, and the cluster's check.
func (t *Tracker) Ranking(instances []state.Instance) []api.Service {
	if t == nil || len(instances) == 0 {
		return nil
	}
	file, cluster := t.File.Config(), t.Cluster.LastKnownState()
	names := Of(instances, file, cluster)
	var all []api.Service
	if len(names) > 0 {
		all = t.States(names, OutwaitsRestart(instances, file, cluster))
	}
	if url := cluster.Settings.Check; url != "" {
		all = append(all, describe(t.checked.stateOf(url).Service, time.Now()))
	}
	return all
}

// States returns the states of some services. The caller asks at least once a second, so a service
// ceases to be new without a timer. A service counts as new during a restart if outwaits, which may be nil, says so.
func (t *Tracker) States(names []string, outwaits func(name string) bool) (out []api.Service) {
	if t == nil || len(names) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		s := t.getLocked(name)
		shown := describe(s.shown, time.Now())
		if outwaits != nil && outwaits(name) && s.returnsSoon(time.Now()) {
			shown.State = api.ServiceNew
		}
		out = append(out, shown)
	}
	return out
}

func (t *Tracker) getLocked(name string) *tracked {
	if t.all[name] == nil {
		s, now := &tracked{marker: t.Manager.Marker(name), shown: api.Service{Name: name}}, time.Now()
		if !s.marker.IsZero() { // a restart of the daemon does not make it new
			s.shown.Since = now.Add(-max(now.Sub(s.marker), 0))
		}
		s.judge(now)
		t.all[name] = s
		t.Notify()
	}
	return t.all[name]
}

// copies returns what is known about all services.
func (t *Tracker) copies() (all []tracked) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.all {
		all = append(all, *s)
	}
	return all
}

// update reads the marker of a service, applies a change, and announces what follows. It returns a copy of the result.
func (t *Tracker) update(name string, change func(*tracked)) tracked {
	t.mu.Lock()
	defer t.mu.Unlock()
	s, now := t.getLocked(name), time.Now()
	before := *s
	s.see(t.Manager.Marker(name), now)
	s.seeReload(t.Manager.Marker(name+ReloadMarker), now)
	change(s)
	s.judge(now)
	if s.askAt.Before(before.askAt) {
		t.Notify()
	}
	if s.shown != before.shown {
		t.Changed.Notify()
		t.logChange(before.shown, s.shown)
	}
	if returned := before.shown.State == api.ServiceDown && s.shown.State == api.ServiceUp; returned && t.Returned != nil {
		t.Returned(name, before.wentDown())
	}
	return *s
}

func (t *Tracker) logChange(before, now api.Service) {
	switch {
	case now.State == before.State:
	case now.State == api.ServiceUp:
		t.Log.Info("tracked service is up", "service", now.Name)
	case now.Cause == api.ServiceHung:
		t.Log.Warn("tracked service hangs", "service", now.Name)
	default:
		t.Log.Warn("tracked service is down", "service", now.Name)
	}
}

// Refresh reads all markers now.
func (t *Tracker) Refresh() {
	for _, s := range t.copies() {
		t.update(s.shown.Name, func(*tracked) {})
	}
}

// Explain asks systemd why a service is down, unless that is known. systemd knows it only while the stop is pending.
func (t *Tracker) Explain(ctx context.Context, name string) {
	unexplained := func(s tracked) bool { return s.shown.Name == name && s.marker.IsZero() && !s.answer.marker.IsZero() }
	if slices.ContainsFunc(t.copies(), unexplained) {
		t.ask(ctx, name)
	}
}

// Caveat says what the Tracker cannot see of a service, and what to do. Both are "" if it sees all.
func (t *Tracker) Caveat(ctx context.Context, name string) (why, fix string) {
	u, err := t.Manager.Show(ctx, name)
	if err != nil {
		return err.Error(), "fix that, or track another service"
	}
	if why, fix = u.Caveat(name); why == "" && t.unattributed.Load() {
		return "its ports are unknown, because that needs Linux 5.8 and cgroup v2", "name them in knock_ports"
	}
	return why, fix
}

// Run tracks what the file and the cluster name until ctx ends. It costs nothing until they name something.
func (t *Tracker) Run(ctx context.Context) {
	defer t.loops.Wait()
	onDemand := func(loop func()) func(needed bool) {
		var once sync.Once
		return func(needed bool) {
			if needed {
				once.Do(func() { t.loops.Go(loop) })
			}
		}
	}
	watch, inspect := onDemand(func() { t.watch(ctx) }), onDemand(func() { t.inspect(ctx) })
	check, require := onDemand(func() { t.watchURL(ctx, &t.checked) }), onDemand(func() { t.watchURL(ctx, &t.required) })
	untracked := onDemand(func() { defer t.Sockets.Close(); t.watchUntracked(ctx) })
	for ctx.Err() == nil {
		file, cluster := t.File.Config(), t.Cluster.LastKnownState()
		names := wanted(file, cluster)
		untracked(t.BoundElsewhere != nil && len(cluster.Nodes) > 1)
		watch(len(names) > 0)
		inspect(len(names) > 0 || NamesPorts(file))
		check(cluster.Settings.Check != "")
		require(cluster.Settings.Require != "")
		t.dropOthers(ctx, names)
		select {
		case <-time.After(t.verifyDue(ctx, names)):
		case <-t.woken:
		case <-ctx.Done():
		}
	}
}

// dropOthers ends the tracking of all but the wanted services.
func (t *Tracker) dropOthers(ctx context.Context, wanted []string) {
	for _, s := range t.copies() {
		name := s.shown.Name
		if slices.Contains(wanted, name) {
			continue
		}
		t.unwatchExit(name)
		t.mu.Lock()
		delete(t.all, name)
		t.mu.Unlock()
		bounded, cancel := context.WithTimeout(ctx, setUpWithin)
		if err := t.Manager.Untrack(bounded, name); err != nil {
			t.Log.Warn("cannot stop tracking a service", "service", name, "error", err)
		}
		cancel()
	}
}

// verifyDue compares the markers with systemd where that is due, and returns the time until it is due again.
func (t *Tracker) verifyDue(ctx context.Context, names []string) time.Duration {
	var untracked []string
	for _, name := range names {
		if t.dueIn(name) > 0 {
			continue
		}
		s := t.ask(ctx, name)
		t.watchExit(ctx, name, s.answer)
		if s.needsTracking() {
			untracked = append(untracked, name)
		}
	}
	for _, name := range untracked { // after the questions, because it can take seconds
		t.setUp(ctx, name)
	}
	next := askRarely
	for _, name := range names {
		next = min(next, t.dueIn(name))
	}
	return next
}

func (t *Tracker) dueIn(name string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Until(t.getLocked(name).askAt)
}

// ask asks systemd about a service. While systemd does not answer, the marker counts alone.
func (t *Tracker) ask(ctx context.Context, name string) *tracked {
	ctx, cancel := context.WithTimeout(ctx, setUpWithin)
	defer cancel()
	before := t.update(name, func(s *tracked) { s.askAt = time.Now().Add(askRarely) })
	u, err := t.Manager.Show(ctx, name)
	return new(t.update(name, func(s *tracked) {
		if err == nil {
			s.hear(u, before.marker)
			s.overruleExit(time.Now())
		}
		if now := time.Now(); err != nil || s.unsettled(now) {
			s.askBy(now.Add(askOften))
		} else if !u.active() && !u.Absent() {
			s.askBy(now.Add(askWhileDown))
		}
	}))
}

func (t *Tracker) setUp(ctx context.Context, name string) {
	bounded, cancel := context.WithTimeout(ctx, setUpWithin)
	defer cancel()
	err := t.Manager.Track(bounded, name)
	if ctx.Err() != nil {
		return
	}
	t.update(name, func(s *tracked) {
		if err != nil && s.err == nil {
			t.Log.Warn("cannot track a service", "service", name, "error", err)
		}
		s.setUp, s.err = true, err
		s.askBy(time.Now().Add(askOften)) // it may have begun to start meanwhile
	})
}

func (t *Tracker) watch(ctx context.Context) {
	for logged := false; ctx.Err() == nil; logged = true {
		if err := t.Manager.Watch(ctx, t.Refresh); err != nil && !logged {
			t.Log.Warn("cannot watch the tracked services; polling instead", "error", err, "again_in", retryAfter)
		}
		if wait.Sleep(ctx, retryAfter) == nil {
			t.Refresh()
		}
	}
}
