// Package service follows the systemd services that decide which node should own.
//
// The unit raftvip-track@.service keeps a marker file while its service is up. systemd stops that
// unit before the service, so the addresses can move while the service still works. The states are
// advice: they can start a hand-over, and never grant one.
package service

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// NewFor is how long a node does not preempt after its service has started. A restart then moves
	// the addresses once and not twice, and so does a crash loop.
	NewFor = 10 * time.Second
	// setUpWithin limits the calls of systemctl for one service.
	setUpWithin = 30 * time.Second
	// retryAfter is the pause before tracking is set up again, or the markers are watched again.
	retryAfter = 5 * time.Second
)

// ErrNotFound means that the machine has no such service. It is tracked as soon as it is installed.
var ErrNotFound = errors.New("the machine has no such service")

// A Manager is the service manager.
type Manager interface {
	// Track sets up the tracking of a service, and never starts the service. Untrack undoes that.
	Track(ctx context.Context, name string) error
	Untrack(ctx context.Context, name string) error
	// UpSince reports whether a tracked service is up, and since when.
	UpSince(name string) (time.Time, bool)
	// Watch calls changed once, and then whenever UpSince may have changed, until ctx ends.
	Watch(ctx context.Context, changed func()) error
	// Caveat says why "up" says little about a service, or returns "".
	Caveat(ctx context.Context, name string) string
}

// Of returns the services that count for some instances: those that the file tracks for them, or
// else those of the cluster. The result is sorted.
func Of(instances []state.Instance, file *config.Config, cluster *state.State) (names []string) {
	var filed map[string]*config.Instance
	if slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return len(in.TrackServices) > 0 }) {
		filed = file.InstancesByName()
	}
	for _, in := range instances {
		if own := filed[in.Name]; own != nil {
			for _, ref := range own.TrackServices {
				names = append(names, ref.Name)
			}
		}
	}
	if len(names) == 0 && len(instances) > 0 {
		return cluster.Services
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// A File has the configuration in force.
type File interface{ Config() *config.Config }

// A Cluster has the replicated state, also before a leader has confirmed it.
type Cluster interface{ Known() *state.State }

// wanted returns each service that the file or the cluster names.
func wanted(file *config.Config, cluster *state.State) []string {
	names := slices.Clone(cluster.Services)
	for _, in := range file.Instances {
		for _, ref := range in.TrackServices {
			if in.Shared() && !slices.Contains(names, ref.Name) {
				names = append(names, ref.Name)
			}
		}
	}
	return names
}

// A Tracker knows the state of this node's tracked services.
type Tracker struct {
	Manager
	log     *slog.Logger
	changed *wait.Signal
	woken   wait.Token

	mu  sync.Mutex
	all map[string]*tracked
}

// tracked is what is known about one service.
type tracked struct {
	// setUp is true once Track has returned, and err is its error.
	setUp bool
	err   error
	up    bool
	// since is when up last changed, or zero before the first look.
	since time.Time
}

// describe returns the service's state at now.
func (t *tracked) describe(name string, now time.Time) api.Service {
	s := api.Service{Name: name, State: api.ServiceDown, Since: t.since.Round(0)}
	switch {
	case t.up && now.Sub(t.since) >= NewFor:
		s.State = api.ServiceUp
	case t.up, !t.setUp:
		s.State = api.ServiceNew
	case t.err != nil:
		s.Error = t.err.Error()
	}
	return s
}

// New returns a Tracker, which notifies changed when a service goes up or down.
func New(m Manager, changed *wait.Signal, log *slog.Logger) *Tracker {
	return &Tracker{Manager: m, log: log, changed: changed, woken: make(wait.Token, 1), all: make(map[string]*tracked)}
}

// Notify tells the Tracker that the file or the cluster may have changed.
func (t *Tracker) Notify() { t.woken.Notify() }

// States returns the states of services. The caller asks at least once a second, so a service
// ceases to be new without a timer.
func (t *Tracker) States(names []string) (out []api.Service) {
	if t == nil || len(names) == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		out = append(out, t.getLocked(name).describe(name, time.Now()))
	}
	return out
}

func (t *Tracker) getLocked(name string) *tracked {
	if t.all[name] == nil {
		s, now := &tracked{}, time.Now()
		if began, up := t.UpSince(name); up { // a restart of the daemon does not make it new
			s.up, s.since = true, now.Add(-max(now.Sub(began), 0))
		}
		t.all[name] = s
		t.Notify()
	}
	return t.all[name]
}

// Refresh reads all markers now.
func (t *Tracker) Refresh() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, s := range t.all {
		_, up := t.UpSince(name)
		if up == s.up && (!s.since.IsZero() || !s.setUp) {
			continue
		}
		if s.up, s.since = up, time.Now(); up {
			s.err = nil
			t.log.Info("tracked service is up", "service", name)
		} else {
			t.log.Warn("tracked service is down", "service", name)
		}
		t.changed.Notify()
	}
}

// Run tracks the services of the file and the cluster until ctx ends. Without a service it costs nothing.
func (t *Tracker) Run(ctx context.Context, file File, cluster Cluster) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watch := sync.OnceFunc(func() { watching.Go(func() { t.watch(ctx) }) })
	for {
		var retry <-chan time.Time
		names := wanted(file.Config(), cluster.Known())
		if len(names) > 0 {
			watch()
		}
		if !t.reconcile(ctx, names) {
			retry = time.After(retryAfter)
		}
		select {
		case <-t.woken:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// reconcile sets up what is wanted and ends the rest. It returns false if it must be retried.
func (t *Tracker) reconcile(ctx context.Context, wanted []string) (done bool) {
	t.mu.Lock()
	unwanted := slices.DeleteFunc(slices.Collect(maps.Keys(t.all)), func(name string) bool { return slices.Contains(wanted, name) })
	due := slices.DeleteFunc(slices.Clone(wanted), func(name string) bool {
		s := t.getLocked(name)
		return s.setUp && (s.err == nil || errors.Is(s.err, ErrNotFound))
	})
	for _, name := range unwanted {
		delete(t.all, name)
	}
	t.mu.Unlock()
	done = true
	for _, name := range due {
		done = t.setUp(ctx, name) && done
	}
	for _, name := range unwanted {
		bounded, cancel := context.WithTimeout(ctx, setUpWithin)
		if err := t.Untrack(bounded, name); err != nil {
			t.log.Warn("cannot stop tracking a service", "service", name, "error", err)
		}
		cancel()
	}
	return done
}

func (t *Tracker) setUp(ctx context.Context, name string) (done bool) {
	bounded, cancel := context.WithTimeout(ctx, setUpWithin)
	defer cancel()
	err := t.Track(bounded, name)
	if ctx.Err() != nil {
		return true
	}
	t.mu.Lock()
	s := t.getLocked(name)
	if err != nil && s.err == nil {
		t.log.Warn("cannot track a service", "service", name, "error", err)
	}
	if _, up := t.UpSince(name); up && !s.up { // before a reader can take it for down
		s.up, s.since = true, time.Now()
	}
	s.setUp, s.err = true, err
	t.mu.Unlock()
	t.Refresh()
	t.changed.Notify()
	return err == nil || errors.Is(err, ErrNotFound)
}

func (t *Tracker) watch(ctx context.Context) {
	for logged := false; ctx.Err() == nil; logged = true {
		if err := t.Watch(ctx, t.Refresh); err != nil && !logged {
			t.log.Warn("cannot watch the tracked services; polling instead", "error", err, "again_in", retryAfter)
		}
		if wait.Sleep(ctx, retryAfter) == nil {
			t.Refresh()
		}
	}
}
