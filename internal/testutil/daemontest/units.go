package daemontest

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/node/settings"
	tracker "github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/wait"
)

// Units is the service.Manager of a machine. The zero value has no service that runs.
type Units struct {
	mu      sync.Mutex
	all     map[string]*unit
	changed wait.Signal
	// setUpTakes is how long Track takes, and showTakes how long Show does.
	setUpTakes, showTakes time.Duration
	passes                func(to netip.AddrPort) bool
	response              error
}

type unit struct {
	installed, runs, tracked bool
	frozen, busy, stopping   bool
	failed                   bool
	marker                   time.Time
	cgroup                   uint64
	ports                    []uint16
	bound                    netip.Addr
	// job is systemd's pending one while stopping is set. reloads counts those that end keep-alive connections.
	job     string
	reloads int
	// kills counts the ends of all processes that the kernel has reported.
	kills int
}

// mark does what the tracking unit does.
func (s *unit) mark() {
	if !s.runs || !s.tracked || s.stopping {
		s.marker = time.Time{}
	} else if s.marker.IsZero() {
		s.marker = time.Now()
	}
}

func (u *Units) change(name string, apply func(*unit)) {
	defer u.changed.Notify()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.all == nil {
		u.all = map[string]*unit{}
	}
	if u.all[name] == nil {
		u.all[name] = &unit{cgroup: uint64(100 + len(u.all))}
	}
	apply(u.all[name])
}

// Set installs a service, and starts or stops it.
func (u *Units) Set(name string, runs bool) {
	u.change(name, func(s *unit) { s.installed, s.runs, s.stopping, s.failed = true, runs, false, false; s.mark() })
}

// Fail installs a service whose start has failed.
func (u *Units) Fail(name string) {
	u.change(name, func(s *unit) { s.installed, s.runs, s.failed = true, false, true; s.mark() })
}

// ServiceOf implements service.Manager.
func (u *Units) ServiceOf(cgroup uint64) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name, s := range u.all {
		if s.cgroup == cgroup {
			return name
		}
	}
	return ""
}

// BeginStop lets a service run on while its stop waits for the tracking unit. Set ends that.
func (u *Units) BeginStop(name string) { u.begin(name, "stop") }

// BeginRestart is BeginStop for a restart.
func (u *Units) BeginRestart(name string) { u.begin(name, "restart") }

func (u *Units) begin(name, job string) {
	u.change(name, func(s *unit) { s.stopping, s.job = true, job; s.mark() })
}

// ContinueRestart ends the processes of a service whose restart has begun. Set starts it.
func (u *Units) ContinueRestart(name string) { u.change(name, func(s *unit) { s.runs = false }) }

// EndKeepAlives implements service.Manager.
func (u *Units) EndKeepAlives(_ context.Context, name string, _ tracker.Drain) api.ProxyReload {
	if !settings.IsProxy(name) {
		return api.ProxyReload{}
	}
	if !u.get(name).stopping {
		return api.ProxyReload{Service: name, Outcome: api.ReloadSkipped, Why: name + " goes on running"}
	}
	u.change(name, func(s *unit) { s.reloads++ })
	return api.ProxyReload{Service: name, Outcome: api.ReloadDone}
}

// Reloads returns how often the daemon has reloaded a proxy.
func (u *Units) Reloads(name string) int { return u.get(name).reloads }

// SetUnmarked starts or crashes a service, and leaves its marker as it is.
func (u *Units) SetUnmarked(name string, runs bool) { u.change(name, func(s *unit) { s.runs = runs }) }

// Kill ends all processes of a service. Only the kernel reports that, until Set removes the marker.
func (u *Units) Kill(name string) { u.change(name, func(s *unit) { s.runs = false; s.kills++ }) }

func (s unit) mainPID() int { return 1000 + s.kills }

// AwaitExit implements service.Manager.
func (u *Units) AwaitExit(ctx context.Context, of tracker.Unit) (exit tracker.Exit) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_ = u.Watch(ctx, func() { // it never fails
		if u.get(of.Cgroups[0].Dir).mainPID() != of.MainPID {
			exit = tracker.ExitOfAll
			cancel()
		}
	})
	return exit
}

// SlowDown makes each later set-up of tracking take that long.
func (u *Units) SlowDown(by time.Duration) { u.change("", func(*unit) { u.setUpTakes = by }) }

// AnswerAfter makes systemd take that long for each later question.
func (u *Units) AnswerAfter(delay time.Duration) { u.change("", func(*unit) { u.showTakes = delay }) }

// Tracks reports whether the tracking unit of a service is enabled.
func (u *Units) Tracks(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.all[name] != nil && u.all[name].tracked
}

// Track implements service.Manager.
func (u *Units) Track(ctx context.Context, name string) error {
	u.mu.Lock()
	takes := u.setUpTakes
	u.mu.Unlock()
	if err := wait.Sleep(ctx, takes); err != nil {
		return err
	}
	u.change(name, func(s *unit) {
		s.tracked = true
		if s.runs {
			s.mark()
		}
	})
	return nil
}

// Untrack implements service.Manager.
func (u *Units) Untrack(_ context.Context, name string) error {
	u.change(name, func(s *unit) { s.tracked = false; s.mark() })
	return nil
}

// Marker implements service.Manager.
func (u *Units) Marker(name string) time.Time { return u.get(name).marker }

func (u *Units) get(name string) unit {
	u.mu.Lock()
	defer u.mu.Unlock()
	return *cmp.Or(u.all[name], &unit{})
}

// Watch implements service.Manager.
func (u *Units) Watch(ctx context.Context, changed func()) error {
	woken := make(wait.Token, 1)
	for u.changed.Subscribe(woken); ; {
		changed()
		select {
		case <-woken:
		case <-ctx.Done():
			return nil
		}
	}
}

// Show implements service.Manager.
func (u *Units) Show(ctx context.Context, name string) (tracker.Unit, error) {
	u.mu.Lock()
	takes := u.showTakes
	u.mu.Unlock()
	if takes > 0 {
		if err := wait.Sleep(ctx, takes); err != nil {
			return tracker.Unit{}, err
		}
	}
	s := u.get(name)
	out := tracker.Unit{ActiveState: "inactive", Cgroups: []tracker.Cgroup{{ID: s.cgroup, Dir: name}}}
	switch {
	case !s.installed:
		return tracker.Unit{LoadState: "not-found"}, nil
	case s.failed:
		out.ActiveState, out.Result = "failed", "exit-code"
	case s.stopping:
		out.ActiveState, out.Job = "active", s.job
	case s.runs:
		out.ActiveState, out.MainPID = "active", s.mainPID()
	case !s.marker.IsZero():
		out.Result = "signal"
	}
	return out, nil
}
