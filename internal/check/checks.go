package check

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// resubscribeDelay is the pause before a failed LinkSource is watched again.
const resubscribeDelay = time.Second

// Config says what to check.
type Config struct {
	// Config is the node's configuration. Nil: no scripts and no instances.
	Config *config.Config
	// Links knows the interfaces. Nil: the kernel's ([NetlinkLinks]).
	Links LinkSource
	// Processes counts those of vrrp_track_process. Nil: the kernel's ([KernelProcesses]).
	Processes ProcessSource
	// Logger gets one line for each change of state. Nil: none.
	Logger *slog.Logger
	// Changed is notified when the report has changed. It may be nil.
	Changed *wait.Signal
	// KeepsFiles skips init_file for the files of Config, because a running keepalived has applied it.
	KeepsFiles bool
	// Ran, if not nil, is called for each script run whose result counts. It must not block.
	Ran func(script string, ok bool, took time.Duration)
}

// Checks runs the checks of one node. Its methods are safe for concurrent use.
type Checks struct {
	links     LinkSource
	processes ProcessSource
	log       *slog.Logger
	runner    runner
	ran       func(script string, ok bool, took time.Duration)
	excuses   excuses
	// kept is the configuration whose tracked files are not initialised, or nil.
	kept *config.Config

	changed   *wait.Signal
	reloaded  chan struct{} // a token: the configuration has changed
	file      File
	following sync.Mutex // held while the file is read and applied

	mu       sync.Mutex
	config   *config.Config
	awaited  time.Time          // when the wait for the first results began
	scripts  map[string]status  // scripts that have a result
	trackers map[tracker]status // trackers that have a result
	// starting: startup_script has not ended yet. Until then nothing is ready.
	starting bool
	ifs      links
	bounce   debouncer
	settle   *time.Timer // of links whose delay has not passed
	missing  []Missing
	report   Report
}

// New returns the checks of the configuration. Nothing runs before [Checks.Run]; until then the
// report has no results.
func New(c Config) *Checks {
	k := &Checks{
		links:     cmp.Or[LinkSource](c.Links, NetlinkLinks{}),
		processes: cmp.Or[ProcessSource](c.Processes, KernelProcesses{}),
		log:       cmp.Or(c.Logger, slog.New(slog.DiscardHandler)),
		ran:       c.Ran,
		changed:   c.Changed,
		reloaded:  make(chan struct{}, 1),
		config:    cmp.Or(c.Config, &config.Config{}),
		awaited:   time.Now().Round(0),
		scripts:   make(map[string]status),
		trackers:  make(map[tracker]status),
	}
	if c.KeepsFiles {
		k.kept = k.config
	}
	k.settle = time.NewTimer(0)
	k.settle.Stop()
	k.starting = k.config.Startup.Hook != nil
	k.report = k.evaluate()
	return k
}

// Started says that startup_script has ended.
func (k *Checks) Started() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.starting = false
	k.refresh()
}

// A Missing is a static address, route or rule that cannot be installed. It is a fault for the
// instances of its track_group.
type Missing struct {
	Name, Why string
	Instances []string
}

// Miss replaces the list of missing static items.
func (k *Checks) Miss(all []Missing) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.missing = all
	k.refresh()
}

// Report returns the present state. It must not be changed.
func (k *Checks) Report() Report {
	k.catchUp()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.report
}

// A File has the configuration in force.
type File interface{ Config() *config.Config }

// Follow makes the checks reload whenever the file has another configuration. applied says when it
// may have. Call Follow before any concurrent use.
func (k *Checks) Follow(file File, applied *wait.Signal) {
	k.file = file
	applied.Subscribe(wait.Token(k.reloaded))
}

// catchUp reloads if the file has changed. Readers call it too, so no report is older than the
// configuration that its reader has seen.
func (k *Checks) catchUp() {
	if k.file == nil {
		return
	}
	k.following.Lock()
	defer k.following.Unlock()
	if c := k.file.Config(); c != k.config { // only Reload writes it
		k.Reload(c)
	}
}

// Reload applies a new configuration and updates the report at once. A script that keeps its name
// keeps its state, even if its settings change, and is restarted. Reload does not block.
func (k *Checks) Reload(c *config.Config) {
	if c == nil {
		c = &config.Config{}
	}
	k.mu.Lock()
	k.config = c
	used := usedScripts(c)
	maps.DeleteFunc(k.scripts, func(name string, _ status) bool { return used[name] == nil })
	k.dropTrackers()
	k.countLinks() // by the new delays
	for _, name := range slices.Sorted(maps.Keys(k.scripts)) {
		if k.scripts[name].ok {
			k.log.Info(fmt.Sprintf("VRRP_Script(%s) considered successful on reload", name), "script", name)
		}
	}
	k.refresh()
	k.mu.Unlock()
	wait.Notify(k.reloaded)
}

// Run runs the checks until ctx ends and then terminates the running scripts, which can take three
// seconds if they ignore SIGTERM. Call it once. It always returns nil: an error in a check becomes
// the result of that check.
func (k *Checks) Run(ctx context.Context) error {
	r := k.runner
	if r == nil {
		real := script.NewExecutor()
		forking, stop := context.WithCancel(context.WithoutCancel(ctx))
		ended := make(chan struct{})
		go func() { defer close(ended); real.Serve(forking) }()
		defer func() {
			stop() // after the workers have ended their scripts
			select {
			case <-ended:
			case <-time.After(script.KillTimeout): // the executor is stuck starting a command
			}
		}()
		r = real
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { k.watchLinks(ctx) })
	wg.Go(func() { k.settleLinks(ctx) })

	followed := followers{checks: k, running: make(map[tracker]follower)}
	defer followed.stop()

	type running struct {
		*worker
		stop context.CancelFunc
	}
	workers := make(map[string]running)
	defer func() {
		for _, w := range workers {
			w.stop()
		}
	}()
	for {
		k.catchUp()
		k.mu.Lock()
		cfg := k.config
		k.mu.Unlock()
		followed.set(ctx, usedTrackers(cfg))
		used := usedScripts(cfg)
		for name, w := range workers {
			if used[name] == nil {
				w.stop()
				delete(workers, name)
			}
		}
		for name, s := range used {
			cmd := command{script: s, policy: cfg.Global.ScriptPolicy()}
			if w, exists := workers[name]; exists {
				w.update(cmd)
				continue
			}
			wctx, stop := context.WithCancel(ctx)
			w := newWorker(name, r, k.log, func(s status) { k.setScript(wctx, name, s) }, cmd)
			w.ran, w.excuses = k.ran, &k.excuses
			workers[name] = running{w, stop}
			wg.Go(func() { w.loop(wctx) })
		}
		select {
		case <-ctx.Done():
			return nil
		case <-k.reloaded:
		}
	}
}

// watchLinks watches the interfaces and subscribes again after a failure.
func (k *Checks) watchLinks(ctx context.Context) {
	logged := ""
	for {
		err := k.links.Watch(ctx, k.setLinks)
		if ctx.Err() != nil {
			return
		}
		if text := fmt.Sprint(err); text != logged {
			logged = text
			k.log.Error("cannot watch the interfaces, retrying", "error", err)
		}
		if wait.Sleep(ctx, resubscribeDelay) != nil {
			return
		}
	}
}

// settleLinks applies interface changes whose delay has passed.
func (k *Checks) settleLinks(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-k.settle.C:
			k.mu.Lock()
			k.countLinks()
			k.refresh()
			k.mu.Unlock()
		}
	}
}

// setLinks stores the state of all interfaces.
func (k *Checks) setLinks(up map[string]bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.bounce.record(up)
	k.countLinks()
	k.refresh()
}

// countLinks updates the debounced interface states. k.mu is held.
func (k *Checks) countLinks() {
	if k.bounce.raw == nil {
		return // not known yet
	}
	now := time.Now()
	up, next := k.bounce.settle(now, k.config.InterfaceDelays)
	if k.settle.Stop(); !next.IsZero() {
		k.settle.Reset(next.Sub(now))
	}
	first := k.ifs == nil
	var changed []string
	k.ifs, changed = k.ifs.update(up, now.Round(0))
	tracked := trackedInterfaces(k.config)
	if first {
		// A missing interface is not a change, but is worth logging.
		changed = slices.Collect(maps.Keys(tracked))
	}
	slices.Sort(changed)
	for _, name := range changed {
		s := k.ifs.status(name)
		if !tracked[name] || first && s.ok {
			continue
		}
		level := slog.LevelInfo
		if !s.ok {
			level = slog.LevelWarn
		}
		k.log.Log(context.Background(), level, fmt.Sprintf("interface %s %s", name, s.detail), "interface", name)
	}
}

// setScript stores the state of a script. ctx is the context of its worker.
func (k *Checks) setScript(ctx context.Context, name string, s status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if ctx.Err() != nil || usedScripts(k.config)[name] == nil {
		return
	}
	k.scripts[name] = s
	k.refresh()
}

// refresh brings the report up to date and tells the reader if it has changed.
// k.mu is held.
func (k *Checks) refresh() {
	next := k.evaluate()
	if reflect.DeepEqual(next, k.report) {
		return
	}
	before := make(map[string]int, len(k.report.Instances))
	for _, in := range k.report.Instances {
		before[in.Name] = in.Effective
	}
	for _, in := range next.Instances {
		if old, ok := before[in.Name]; ok && in.Effective != old {
			k.log.Info(fmt.Sprintf("(%s) Changing effective priority from %d to %d", in.Name, old, in.Effective),
				"instance", in.Name, "priority", in.Arithmetic())
		}
	}
	k.report = next
	k.changed.Notify()
}

// evaluate calculates the report. k.mu is held, or k is not shared yet.
func (k *Checks) evaluate() Report {
	states := maps.Clone(k.scripts)
	defined := usedScripts(k.config)
	for name := range defined {
		if _, reported := states[name]; !reported {
			states[name] = status{since: k.awaited}
		}
	}
	trackers := maps.Clone(k.trackers)
	for t := range usedTrackers(k.config) {
		if _, reported := trackers[t]; !reported {
			trackers[t] = status{since: k.awaited}
		}
	}
	var reports []InstanceReport
	for _, in := range k.config.Instances {
		for _, t := range in.TrackScripts {
			if defined[t.Name] == nil {
				// Loading refuses this. A check that cannot be made must not pass.
				states[t.Name] = status{known: true, detail: "is not defined"}
			}
		}
		r := evaluate(in, states, trackers, k.ifs)
		r.markSelectors(defined)
		for _, m := range k.missing {
			if slices.Contains(m.Instances, in.Name) {
				r.Terms = append(r.Terms, Term{Kind: KindStatic, Name: m.Name, Known: true, Detail: "cannot be installed: " + m.Why})
				r.finish()
			}
		}
		if k.starting {
			r.Terms = append(r.Terms, Term{Kind: KindScript, Name: "startup_script"})
			r.finish()
		}
		reports = append(reports, r)
	}
	return Combine(reports)
}

// usedScripts returns the scripts that some instance refers to, by name. Others
// are not run, as in keepalived.
func usedScripts(c *config.Config) map[string]*config.Script {
	used := make(map[string]*config.Script)
	for _, in := range c.Instances {
		for _, t := range in.TrackScripts {
			for _, s := range c.Scripts {
				if s.Name == t.Name {
					used[s.Name] = s
				}
			}
		}
	}
	return used
}

// trackedInterfaces returns the names of the interfaces that have an effect.
func trackedInterfaces(c *config.Config) map[string]bool {
	names := make(map[string]bool)
	for _, in := range c.Instances {
		if in.Interface != "" && !in.DontTrackPrimary {
			names[in.Interface] = true
		}
		for _, t := range in.TrackInterfaces {
			names[t.Name] = true
		}
	}
	return names
}
