package witness

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/server/audit"
	"github.com/raftvip/raftvip/internal/sys/systemd"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// gcPercent is how much the heap may grow before it is collected, unless GOGC says so: what
// many idle nodes hold hardly changes, so that collecting it is rare all the same.
const gcPercent = 25

// openAtOnce is how many nodes are opened at a time: each writes to the disk several times.
const openAtOnce = 8

// Settings say how a witness runs.
type Settings struct {
	// DataDir has a directory for each cluster. Socket is the control socket.
	DataDir, Socket string
	// Listen is HOST:PORT or :PORT for all clusters.
	Listen string
	// DSCP marks the packets to the members of all clusters.
	DSCP int
	// Host is what the witness is called where nothing else was asked for.
	Host string
	// Program is the version of raftvip.
	Program string

	// simulated replaces the host's network in tests.
	simulated *network
}

// A Witness is one process that votes in many clusters.
type Witness struct {
	settings Settings
	log      *slog.Logger
	root     *root
	shared   shared

	changing sync.Mutex // one cluster is added or removed at a time

	mu      sync.Mutex
	members map[string]*member // by cluster
	running context.Context    // of the members
	nodes   sync.WaitGroup
}

// New opens the directory and the port. Nothing runs before Run.
func New(s Settings, log *slog.Logger) (*Witness, error) {
	r, err := openRoot(s.DataDir)
	if err != nil {
		return nil, err
	}
	ln, err := s.network().listen(s.Listen)
	if err != nil {
		r.Close()
		return nil, api.WithHint(err, "choose another port with --listen, or find the process that uses it: ss -ltnp")
	}
	return &Witness{
		settings: s, log: log, root: r, members: make(map[string]*member),
		shared: shared{
			port: port.NewShared(ln, log), listen: s.Listen, dscp: s.DSCP, machine: (&machineCache{read: machine.Read}).facts,
			network: s.network(), program: s.Program, started: time.Now(), log: log, opening: make(chan struct{}, openAtOnce),
		},
	}, nil
}

// Run votes until ctx ends. ready is called when operators are answered and all clusters
// are being taken part in.
func (w *Witness) Run(ctx context.Context, ready func()) error {
	ln, err := api.ListenSocket(w.settings.Socket)
	if err != nil {
		w.root.Close()
		return err
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	control := http.NewServeMux()
	api.Handle(control, api.PathWitnessList, func(context.Context, struct{}) (api.WitnessStatus, error) { return w.Status(), nil })
	api.Handle(control, api.PathWitnessAdd, w.Add)
	api.Handle(control, api.PathWitnessRemove, w.Remove)
	return w.run(ctx, nil, func(ctx context.Context) error {
		systemd.Socket{}.Ready()
		ready()
		defer systemd.Socket{}.Stopping()
		return api.Serve(ctx, ln, audit.Requests(w.log, control))
	})
}

// run takes part in all clusters, or in one, while work does.
func (w *Witness) run(ctx context.Context, only *string, work func(context.Context) error) error {
	defer w.root.Close()
	if err := w.root.sweep(); err != nil {
		w.log.Error("cannot delete the remaining files of a cluster", "error", err)
	}
	ids, err := clusters(w.root.path)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// The port closes last: what is led is handed over first.
	portCtx, closePort := context.WithCancel(context.WithoutCancel(ctx))
	defer closePort()
	w.running = ctx
	var ports, works errgroup.Group
	ports.Go(func() error { defer cancel(); return w.shared.port.Run(portCtx) })
	for _, id := range ids {
		if only == nil || *only == id {
			w.begin(id)
		}
	}
	works.Go(func() error { defer cancel(); return work(ctx) })
	err = works.Wait()
	w.nodes.Wait()
	closePort()
	if failure := ports.Wait(); failure != nil {
		return failure
	}
	return err
}

// begin has a cluster's node take part.
func (w *Witness) begin(id string) *member {
	m := &member{shared: w.shared, cluster: id, dir: w.root.dir(id), log: w.log.With("cluster", id), ended: make(chan struct{})}
	var ctx context.Context
	ctx, m.stop = context.WithCancel(w.running)
	w.mu.Lock()
	w.members[id] = m
	w.mu.Unlock()
	w.nodes.Go(func() {
		defer close(m.ended)
		m.keep(ctx)
	})
	return m
}

// Add joins one more cluster, and votes there from then on.
func (w *Witness) Add(ctx context.Context, in api.WitnessAdd) (api.WitnessCluster, error) {
	w.changing.Lock()
	defer w.changing.Unlock()
	id, err := w.root.join(ctx, in, w.settings, true)
	if err != nil {
		return api.WitnessCluster{}, err
	}
	w.log.Info("admitted to a cluster", "cluster", id)
	return w.begin(id).await(ctx), nil
}

// await waits a moment for the node to be opened.
func (m *member) await(ctx context.Context) api.WitnessCluster {
	for end := time.Now().Add(2 * time.Second); ; {
		st := m.status()
		if st.Name != "" && (st.Groups > 0 || len(st.Faults) > 0) || time.Now().After(end) || ctx.Err() != nil {
			return st
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// Remove leaves a cluster, and deletes what there is of it here when that has confirmed it.
func (w *Witness) Remove(ctx context.Context, in api.WitnessRemove) (api.Done, error) {
	w.changing.Lock()
	defer w.changing.Unlock()
	w.mu.Lock()
	id, err := find(slices.Sorted(maps.Keys(w.members)), in.Cluster)
	m := w.members[id]
	w.mu.Unlock()
	if err != nil {
		return api.Done{}, err
	}
	name := m.status().Name
	message, err := m.leave(ctx)
	switch {
	case err != nil && !in.Force:
		return api.Done{}, api.WithHint(fmt.Errorf("cluster %s still counts this witness's vote: %w", id, err),
			strings.TrimPrefix(api.HintOf(err)+"; ", "; ")+"to delete the cluster from this witness anyway, use --force and run on a member: raftvip node remove "+name)
	case err != nil:
		w.log.Warn("deleting a cluster that has not confirmed the removal of this witness", "cluster", id, "error", err)
		message = fmt.Sprintf("the cluster has not confirmed the removal (%s); run on a member: raftvip node remove %s", err, name)
	}
	m.stop()
	<-m.ended
	w.mu.Lock()
	delete(w.members, id)
	w.mu.Unlock()
	if err := w.root.forget(id); err != nil {
		return api.Done{}, err
	}
	w.log.Info("left a cluster", "cluster", id)
	return api.Done{Message: fmt.Sprintf("cluster %s is deleted from this witness; %s", id, message)}, nil
}

// Status is what is known of all clusters.
func (w *Witness) Status() api.WitnessStatus {
	w.mu.Lock()
	members := slices.Collect(maps.Values(w.members))
	w.mu.Unlock()
	st := api.WitnessStatus{
		API: api.Version, Program: w.settings.Program, Running: true, Listen: w.settings.Listen, Started: w.shared.started,
		Memory: memory(), Clusters: []api.WitnessCluster{},
	}
	for _, m := range members {
		st.Clusters = append(st.Clusters, m.status())
	}
	slices.SortStableFunc(st.Clusters, func(a, b api.WitnessCluster) int { return strings.Compare(a.Cluster, b.Cluster) })
	return st
}

// memory returns the resident size of this process, or 0 if it is unknown.
func memory() int64 {
	self, err := procfs.Self()
	if err != nil {
		return 0
	}
	sizes, _ := self.Statm() // 0 after an error
	return int64(sizes.ResidentBytes())
}

// machineEvery is how old what is known of this machine may be: each cluster's node asks now
// and then, and they are many.
const machineEvery = 10 * time.Second

// A machineCache knows what this machine is known by.
type machineCache struct {
	read func() machine.Facts

	mu    sync.Mutex
	at    time.Time
	known machine.Facts
}

func (c *machineCache) facts() machine.Facts {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at.IsZero() || time.Since(c.at) >= machineEvery {
		c.known, c.at = c.read(), time.Now()
	}
	return c.known
}
