package hook

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// Config has the inputs of the hooks.
type Config struct {
	Log *slog.Logger
	// File is the node's file as last read.
	File func() *config.Config
	// Present returns the current state of the instances, without their hooks. An instance that is
	// missing has been removed from this node.
	Present func() []Present
	// Snapshots says when the result of Present may have changed.
	Snapshots *wait.Signal
	// Changed is notified when the result of Activity has changed. It may be nil.
	Changed *wait.Signal
	Runner  Runner
	// AwaitRelease is nil without a cluster.
	AwaitRelease AwaitRelease
	// Disks, which may be nil, returns the shared disks of a group that are mounted or being unmounted.
	Disks func(group string) []string
	// Routed, which may be nil, reports whether the cluster is a pair under tiebreak routed.
	Routed func() bool
	// Say sends a one-line status to the service manager.
	Say func(string)
	// Started is called when startup_script has ended.
	Started func()
	// Inherit, if not nil, waits for the end of a predecessor that runs the hooks.
	Inherit func(context.Context) (Inheritance, error)
	// Status returns the node's status without a request to another node. Public removes what may be a secret from it.
	Status func() api.Status
	Public func(api.Status) api.Status
	// Path is the file that records which hooks have run.
	Path string
}

// Hooks runs the hooks of one node.
type Hooks struct {
	Config
	record      *record
	activity    *activity
	order       *order
	woken       chan struct{} // cap 1
	transitions transitions
	// relieved is set when another program makes the notifications from now on.
	relieved atomic.Bool

	mu        sync.Mutex // Run needs it only to change followers
	followers map[Subject]*follower

	// Only Run uses the fields below.
	inheritance Inheritance
	known       map[Subject]Present
	running     sync.WaitGroup // followers
	pipes       []*pipe
	mailer      *mailer
	unsaid      bool // an instance has changed its state since the last Say
}

// New makes the hooks of a node. Nothing is run before Run.
func New(c Config) *Hooks {
	if c.Disks == nil {
		c.Disks = func(string) []string { return nil }
	}
	if c.Say == nil {
		c.Say = func(string) {}
	}
	h := &Hooks{
		Config: c, record: openRecord(c.Path, c.Log), activity: newActivity(c.Changed), woken: make(chan struct{}, 1),
		known: make(map[Subject]Present), followers: make(map[Subject]*follower), order: newOrder(),
	}
	c.Snapshots.Subscribe(wait.Token(h.woken))
	h.mailer = newMailer(c.Log, func() (config.Mail, string) { f := c.File(); return f.Mail, f.Global.RouterID })
	return h
}

// overlap reports whether the commands of a newer state start while an older one runs.
func (h *Hooks) overlap() bool {
	file := h.File()
	if file.Raft.HookOverlap != "" {
		return file.Raft.HookOverlap == "on"
	}
	_, setsWait := file.Written["raft/hook_wait"]
	needsOrder := setsWait || file.SelectsWriter()
	return !needsOrder && h.routed()
}

func (h *Hooks) routed() bool { return h.Routed != nil && h.Routed() }

// Wake asks Run to check for state changes. It never blocks.
func (h *Hooks) Wake() {
	wait.Notify(h.woken)
}

// Runs returns the latest run of each command.
func (h *Hooks) Runs() []api.Hook {
	if h == nil {
		return nil
	}
	runs := h.record.runs()
	for i, run := range runs {
		runs[i].Outdated = run.Outdated || run.Result == interrupted && h.overlap()
	}
	return runs
}

// Run follows the state of the instances until ctx ends. Then it waits for released, which is
// closed when this node has released all addresses. It returns when notify_stop has run, or when
// awaitLastCommands leaves it running.
func (h *Hooks) Run(ctx context.Context, released <-chan struct{}) {
	// Work continues after ctx ends: first the running commands, then the stop notifications.
	ordinary, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	final, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	last, leave := context.WithCancelCause(context.WithoutCancel(ctx))
	defer leave(nil)
	if !h.begin(ctx) {
		return
	}
	var notifiers sync.WaitGroup
	notifiers.Go(func() { h.mailer.run(final) })
	timer := time.NewTimer(0)
	defer timer.Stop()
	var stint wait.Stint
	for ctx.Err() == nil && !h.relieved.Load() {
		stint.Begin()
		file := h.File()
		h.followPipes(final, file)
		h.notifyChanges(ctx, ordinary, last, file)
		stint.GiveWay()
		timer.Stop()
		if wanted(file) {
			timer.Reset(wait.UntilAligned(time.Second))
		}
		select {
		case <-ctx.Done():
		case <-h.woken:
		case <-timer.C:
		}
	}
	stopBegan := time.Now()
	h.order.stop()
	if !h.relieved.Load() {
		<-released
	}
	defer time.AfterFunc(stopbudget.RunningHook, cut).Stop()
	defer time.AfterFunc(stopbudget.Hooks, end).Stop()
	h.stop()
	h.awaitLastCommands(stopBegan, leave)
	for _, p := range h.pipes {
		p.close()
	}
	h.mailer.close()
	h.record.flush()
	notifiers.Wait() // not deferred, because the timer that ends it must still run
}

// wanted reports whether any notification is configured.
func wanted(file *config.Config) bool {
	hooks := func(h config.Hooks) bool { return h != config.Hooks{} }
	return len(file.FIFOs) > 0 ||
		slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return hooks(in.Hooks) }) ||
		slices.ContainsFunc(file.SyncGroups, func(g *config.SyncGroup) bool { return hooks(g.Hooks) })
}

// notifyChanges sends notifications for the changes since its last call.
func (h *Hooks) notifyChanges(running, ordinary, final context.Context, file *config.Config) {
	instances, configured := h.Present(), file.InstancesByName()
	for i := range instances {
		if in := configured[instances[i].Name]; in != nil {
			instances[i].Hooks = in.Hooks
		}
	}
	if h.relieved.Load() {
		return // the instances are missing because they belong to the successor
	}
	now := append(instances, groups(instances, file.SyncGroups)...)
	h.followRemovals(now)
	for _, p := range now {
		if _, known := h.known[p.Subject]; !known {
			before := h.followers[p.Subject] // it may still be running its final commands
			f := newFollower(h)
			h.mu.Lock()
			h.followers[p.Subject], h.known[p.Subject] = f, Present{Subject: p.Subject}
			h.mu.Unlock()
			h.running.Go(func() {
				defer close(f.ended)
				if before != nil {
					<-before.ended
				}
				f.follow(running, ordinary, final)
			})
		}
		h.notify(p)
	}
	h.sayStates()
}

// stop sends the final state of every subject.
func (h *Hooks) stop() {
	for _, s := range slices.SortedFunc(maps.Keys(h.known), compareSubjects) {
		p := h.known[s]
		if p.State != Unknown {
			p.State = Stop
		}
		if h.relieved.Load() {
			p.Hooks = config.Hooks{}
		}
		p.Last, p.Reason = true, "the daemon stops"
		h.notify(p)
	}
}

// compareSubjects orders instances before groups.
func compareSubjects(a, b Subject) int {
	switch {
	case a.Kind != b.Kind && a.Kind == Instance:
		return -1
	case a.Kind != b.Kind:
		return 1
	}
	return cmp.Compare(a.Name, b.Name)
}

// notify passes a subject's current state to all kinds of notification.
func (h *Hooks) notify(now Present) {
	old := h.known[now.Subject]
	repeats := now.State == old.State && now.Ownership.Repeat != old.Ownership.Repeat
	events := between(old, now)
	isKnown := h.takeInherited(now)
	if h.relieved.Load() {
		events = nil
	}
	for _, e := range events {
		for _, p := range h.pipes {
			if !isKnown || p.file.Script != nil && h.inheritance.Unfinished[p.file.Script.Pos] {
				p.write(e.Line())
			}
		}
		if now.Hooks.Mail && !repeats && !isKnown {
			h.mailer.enqueue(e, now)
		}
	}
	if now.State == Unknown && !now.Last {
		// Keep the previous state, but use the current hooks.
		was := old
		was.Subject, was.Hooks = now.Subject, now.Hooks
		now = was
	}
	if now.State != Unknown && h.transitions.note(now) {
		h.entered(now)
	}
	if !reflect.DeepEqual(old, now) {
		h.known[now.Subject] = now
		h.followers[now.Subject].update(now)
	}
}

// once runs startup_script or shutdown_script.
func (h *Hooks) once(ctx context.Context, o config.Once) {
	if o.Hook == nil {
		return
	}
	r, took := h.record.run(ctx, h.Runner, api.Hook{Hook: o.Keyword}, script.Command{Argv: o.Argv, User: o.User, Group: o.Group, Policy: h.File().Global.ScriptPolicy(), Timeout: o.Timeout}, nil)
	level := slog.LevelInfo
	if !r.Exited || r.Status != 0 {
		level = slog.LevelWarn
	}
	h.Log.Log(ctx, level, o.Keyword+" "+r.Text, "took", took.Round(time.Millisecond), "output", r.Output)
}

// Shutdown runs shutdown_script, when everything else has ended.
func (h *Hooks) Shutdown() {
	if h != nil && !h.relieved.Load() {
		h.once(context.Background(), h.File().Shutdown)
		h.record.flush()
	}
}
