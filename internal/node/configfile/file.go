package configfile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Cluster is what the file is compared with: a cluster.Node.
type Cluster interface {
	State() *state.State
	// LastKnownState returns State, or the state in the log if no entry has been applied since the start.
	LastKnownState() *state.State
	Changed() <-chan struct{}
}

// A Store persists the content on which the file and the cluster last agreed, and the last good
// configuration. A store.DataDir implements it.
type Store interface {
	AgreedConfig() (map[string]string, error)
	WriteAgreedConfig(map[string]string) error
	LastConfig(into any) error
	WriteLastConfig(any) error
}

// A File is this node's configuration file as last read, with its status. Its methods hold no lock
// while they call other components.
type File struct {
	// Applied is notified when a configuration takes effect. Changed is notified then too, and when
	// the result of NotInForce or LastDrift changes.
	Applied, Changed wait.Signal

	settings Settings
	log      *slog.Logger
	cluster  Cluster // nil without one
	store    Store
	drift    drift

	mu       sync.Mutex
	config   *config.Config
	path     string // "" for none
	loadedAt time.Time
	refused  error // why the last reading was not applied
	// fallback describes the configuration in use because the file had errors at start-up. It is ""
	// if the file was applied. unusable means that no configuration allows this node to own.
	fallback string
	unusable bool
	read     Snapshot // source of the configuration in effect
	// clusterSettings is the argument of Adopt. inForce is inForceOf under them.
	clusterSettings    state.Settings
	inForce, inForceOf *config.Config
	// base is what the file and the cluster last agreed on, nil for never.
	base placement.Content
	// offered, if not nil, takes effect when the cluster applies it.
	offered *offer
	// pending is Reading.Pending of the configuration in effect.
	pending *api.PendingRemoval
	edit    edit
}

// Open reads the file for the first time. Errors and missing items do not prevent the node from
// voting: Keep finds a configuration to continue with.
func Open(s Settings, log *slog.Logger) *File {
	f := &File{settings: s, log: log, loadedAt: time.Now()}
	f.Applied.Subscribe(&f.Changed)
	if f.config, f.path, f.read, f.refused = s.load(true); f.refused != nil {
		f.config, f.unusable = s.bare(), true
		f.fallback = "this node is a member, but cannot own addresses: it has no earlier configuration"
	}
	return f
}

// Keep saves the configuration in effect to the data directory. If the file has errors, Keep loads
// the last good configuration from there. member says that the node has run in its cluster before.
func (f *File) Keep(kept Store, member bool) {
	f.store = kept
	var last Snapshot
	if err := kept.LastConfig(&last); err != nil {
		last = Snapshot{} // keep replaces it
	}
	if f.refused == nil {
		if f.read.Unshared = member && f.editedSince(last, f.config); f.read.Unshared {
			f.edit.due = new(f.read)
		}
		f.keep(f.read)
		return
	}
	if len(last.Files) == 0 {
		return
	}
	c, err := f.replayed(last, f.settings.Stage)
	if err != nil {
		f.log.Error("the last configuration cannot be used either", "error", err)
		return
	}
	f.config, f.read, f.unusable = c, last, false
	f.fallback = "this node runs with its last good configuration, of " + last.At.UTC().Format("2006-01-02 15:04:05 MST")
}

// keep writes a snapshot to the data directory if it has changed.
func (f *File) keep(now Snapshot) {
	var last Snapshot
	stored := f.store.LastConfig(&last) == nil && !last.At.IsZero()
	unchanged := last.same(now) && last.Unshared == now.Unshared
	if stored && (unchanged || len(now.Files) == 0) {
		return
	}
	if now.At.IsZero() { // the node has no file, so a later one is an edit
		now.At = time.Now().Round(time.Second)
	}
	if err := f.store.WriteLastConfig(now); err != nil {
		f.log.Error("cannot save the last good configuration", "error", err)
	}
}

// Explain adds the file's errors to the error of a start that failed without the file.
func (f *File) Explain(err error) error {
	if f.refused == nil {
		return err
	}
	return errors.Join(f.refused, err)
}

// Fault says why this node cannot own whatever its checks say, or is "".
func (f *File) Fault() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.unusable {
		return ""
	}
	return fmt.Sprintf("its configuration file %s has errors, and it has no earlier one", f.path)
}

// ApplyIfFixed rereads a file that had errors at start-up, and applies it if the errors are fixed and fit
// accepts it. It reports whether the file was applied.
func (f *File) ApplyIfFixed(fit func(*config.Config) bool) bool {
	f.mu.Lock()
	waits, last := f.fallback != "", f.read
	f.mu.Unlock()
	if !waits {
		return false
	}
	r, err := f.Read()
	if err != nil || !fit(r.Config) {
		return false
	}
	r.of.Unshared = f.cluster != nil && f.editedSince(last, r.Config)
	f.Apply(r)
	if r.of.Unshared {
		f.Defer(r)
	}
	return true
}

// Witness says that this node never owns, so that its machine need not have what the file names.
func (f *File) Witness(yes bool) { f.settings.Witness = yes }

// Check validates any file from the daemon's point of view. The caller may see a different file
// system, and may not know that the node is a witness.
func (f *File) Check(_ context.Context, in api.CheckRequest) (api.Checked, error) {
	s := f.settings
	s.AllIncludes = in.AllIncludes
	if in.ConfigID != "" {
		s.ConfigID = in.ConfigID
	}
	_, diags := config.Load(in.File, s.options())
	return api.Checked{Diagnostics: diags}, nil
}

// A Reading is a configuration that has been read and is not in force yet.
type Reading struct {
	Config *config.Config
	Path   string // "" for none
	// Pending says why the cluster-wide part was not proposed.
	Pending *api.PendingRemoval
	of      Snapshot
}

// Warnings returns the warnings about the file.
func (r Reading) Warnings() []string { return texts(r.Config.Warnings) }

// Read reads the file again, for Apply or Propose. Items that the machine lacks may appear later, so
// they are listed in Config.Absent and are not errors.
func (f *File) Read() (Reading, error) { return f.readAt(f.Config().Stage) }

func (f *File) readAt(stage config.Stage) (r Reading, err error) {
	s := f.settings
	s.Stage = stage
	r.Config, r.Path, r.of, err = s.load(true)
	return r, err
}

// Join sets the cluster that the file is compared with. Call it before any concurrent use of the
// File.
func (f *File) Join(c Cluster) {
	base, err := f.store.AgreedConfig()
	if err != nil { // the node then compares its file as it did after its join
		f.log.Warn("ignoring a damaged file of the data directory", "error", err)
	}
	f.cluster, f.base = c, base
}

// Config is the configuration that is in force.
func (f *File) Config() *config.Config {
	f.settle()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.inForceOf != f.config {
		f.inForce, f.inForceOf = f.config, f.config
	}
	f.inForce = f.inForce.Under(f.clusterSettings)
	return f.inForce
}

// Adopt applies the cluster's settings, which can change how the addresses are delivered.
func (f *File) Adopt(settings state.Settings) {
	before := f.Config()
	f.mu.Lock()
	f.clusterSettings = settings
	f.mu.Unlock()
	if f.Config() != before {
		f.Applied.Notify()
	}
}

// Apply applies a configuration that Read returned.
func (f *File) Apply(r Reading) {
	r.of.Unshared = r.of.Unshared || r.Pending != nil
	f.mu.Lock()
	f.takeLocked(r)
	f.mu.Unlock()
	f.taken(r)
}

func (f *File) takeLocked(r Reading) {
	f.config, f.path, f.read, f.loadedAt = r.Config, r.Path, r.of, time.Now()
	f.refused, f.fallback, f.unusable, f.offered, f.pending = nil, "", false, nil, r.Pending
	f.edit = edit{}
}

func (f *File) taken(r Reading) {
	f.Applied.Notify()
	f.Drift()
	f.keep(r.of)
}

// Refuse records why the last reading was not applied.
func (f *File) Refuse(err error) {
	defer f.Changed.Notify()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.refused, f.edit = err, edit{due: f.edit.due}
}

// Status returns the state of the file for operators.
func (f *File) Status() api.Config {
	drift := f.Drift()
	f.mu.Lock()
	defer f.mu.Unlock()
	c := api.Config{File: f.path, LoadedAt: f.loadedAt, Warnings: texts(f.config.Warnings), Drift: drift}
	c.Error, c.Pending = f.refusedLocked(), f.pending.Lines()
	return c
}

// Refused returns why the last reading was not applied, or "".
func (f *File) Refused() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refusedLocked()
}

func (f *File) refusedLocked() string {
	switch {
	case f.refused == nil:
		return ""
	case f.edit.obstacle != "": // the daemon has tried again since
		return f.edit.obstacle
	case f.fallback != "":
		return f.fallback + ". The file: " + f.refused.Error()
	}
	return f.refused.Error()
}

func texts(diags []config.Diagnostic) []string {
	var out []string
	for _, w := range diags {
		out = append(out, w.String())
	}
	return out
}

// agreed is what the file and the cluster last agreed on, nil for never.
func (f *File) agreed() placement.Content {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.base
}

// agree persists the content on which the file and the cluster agree.
func (f *File) agree(c placement.Content) {
	f.mu.Lock()
	known := maps.Equal(f.base, c) && f.base != nil
	f.base, f.pending = c, nil
	f.mu.Unlock()
	if known {
		return
	}
	if err := f.store.WriteAgreedConfig(c); err != nil {
		f.log.Error("cannot save the configuration that this node's file and the cluster share", "error", err)
	}
}

// noteAgreement calls agree if a configuration matches the cluster.
func (f *File) noteAgreement(s *state.State, c *config.Config) {
	cluster, file := placement.ClusterContent(s), placement.ContentOf(placement.InstancesIn(c, s.Instances), placement.HeartbeatOf(c))
	if len(c.Instances) > 0 && placement.Agree(cluster, file) {
		f.agree(cluster)
	}
}

const compareEvery = 2 * time.Second

// Follow compares the file with the cluster and notes when they agree, until ctx ends.
func (f *File) Follow(ctx context.Context) {
	ticks := wait.NewTicker(compareEvery)
	defer ticks.Stop()
	var seen struct {
		instances []state.Instance
		config    *config.Config
		heartbeat time.Duration
	}
	for {
		changed := f.cluster.Changed()
		s, c := f.cluster.State(), f.Config()
		f.Drift()
		// A starting node replays old states, and an edit that reverts a change matches one of them.
		if s.Founded() && !f.HasDue() && (seen.config != c || !placement.Same(seen.instances, s.Instances) || seen.heartbeat != s.Heartbeat.Configured) {
			seen.instances, seen.config, seen.heartbeat = s.Instances, c, s.Heartbeat.Configured
			f.noteAgreement(s, c)
		}
		select {
		case <-changed:
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}
