package witness

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	nodes "github.com/raftvip/raftvip/internal/daemon/member"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// retryMin and retryMax are the pauses after which a node that has ended is started
	// again: its directory may be damaged, and the others are not to pay for that.
	retryMin = time.Second
	retryMax = 5 * time.Minute
	// maxLogs bounds the logs of one cluster in bytes. Those of an idle pair take a hundredth.
	maxLogs = 64 << 20
)

// A shared is what the nodes of all clusters use.
type shared struct {
	port    *port.Shared
	network *network
	listen  string
	dscp    int
	machine func() machine.Facts
	program string
	started time.Time
	log     *slog.Logger
	// opening holds a token for each node that is being opened: each waits for the disk.
	opening chan struct{}
}

// A member is this witness in one cluster.
type member struct {
	shared
	cluster string // its ID
	dir     string
	log     *slog.Logger

	stop  context.CancelFunc
	ended chan struct{}

	mu    sync.Mutex
	id    store.Identity
	run   *running // nil while there is none
	fault error    // why there is none
}

// A running is a member's node while it takes part.
type running struct {
	*nodes.Member
	reports health.Reader
	log     *slog.Logger

	mu    sync.Mutex
	leads map[string]*lead
}

// keep has the node take part until ctx ends. What ends it otherwise is a fault of this
// cluster alone.
func (m *member) keep(ctx context.Context) {
	pause := retryMin
	for {
		began := time.Now()
		err := m.takePart(ctx)
		if errors.Is(err, errAgain) && ctx.Err() == nil {
			continue
		}
		if ctx.Err() != nil {
			if err != nil {
				m.log.Error("ended with an error", "error", err)
			}
			return
		}
		err = cmp.Or(err, errors.New("it stopped without reporting an error"))
		m.mu.Lock()
		news := m.fault == nil || m.fault.Error() != err.Error()
		m.fault = err
		m.mu.Unlock()
		if time.Since(began) > retryMax {
			pause = retryMin
		}
		if news {
			m.log.Error("this witness does not vote in the cluster", "error", err, "hint", api.HintOf(err), "again_in", pause)
		}
		if wait.Sleep(ctx, pause) != nil {
			return
		}
		pause = backoff.Next(pause, retryMin, retryMax)
	}
}

func (m *member) takePart(ctx context.Context) error {
	select {
	case m.opening <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	data, r, err := m.open()
	<-m.opening
	if err != nil {
		return withHint(err)
	}
	defer data.Close()
	m.mu.Lock()
	m.run, m.fault = r, nil
	m.mu.Unlock()
	defer func() {
		m.mu.Lock()
		m.run = nil
		m.mu.Unlock()
	}()
	// What it leads is handed over while everything still works.
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNode()
	leading, stopLeading := context.WithCancel(ctx)
	defer stopLeading()
	var node, rest errgroup.Group
	node.Go(func() error { defer stopLeading(); return r.Run(nodeCtx) })
	rest.Go(func() error { defer stopLeading(); r.AwaitRestart(leading); return nil })
	r.keepLeads(leading)
	_ = rest.Wait() // nil
	stopNode()
	if err := node.Wait(); err != nil || !r.MustRestart() {
		return err
	}
	return errAgain
}

// errAgain ends a node that is to go on under another identity.
var errAgain = errors.New("the cluster was recovered and is in a new epoch")

// open opens the node. Nothing runs yet.
func (m *member) open() (_ *store.DataDir, _ *running, err error) {
	data, err := store.OpenDataDir(m.dir)
	if err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			data.Close()
		}
	}()
	id, err := data.Identity()
	if err != nil {
		return nil, nil, err
	}
	m.mu.Lock()
	m.id = id
	m.mu.Unlock()
	if id.ClusterID != m.cluster {
		return nil, nil, fmt.Errorf("%s is the directory of cluster %s", m.dir, id.ClusterID)
	}
	secret, err := data.Secret()
	if err != nil {
		return nil, nil, err
	}
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		return nil, nil, err
	}
	external, err := loadTLS(filepath.Dir(filepath.Dir(m.dir)), m.cluster)
	if err != nil {
		return nil, nil, err
	}
	r := &running{log: m.log, leads: make(map[string]*lead)}
	branch := m.port.Listen(authority.ServerNames())
	file := &config.Config{Raft: config.Raft{Listen: m.listen}}
	r.Member, err = nodes.Open(cluster.Options{
		DataDir: data, Identity: id, External: external, Listener: branch, MaxLogs: maxLogs, DSCP: m.dscp,
		Dial: m.network.dial, Machine: m.machine, Order: r.order, Log: m.log,
	}, m.network.addresses, func() *config.Config { return file })
	if err != nil {
		branch.Close()
		return nil, nil, err
	}
	branch.Know(r.Node.IsMemberAt)
	branch.FollowNames(r.Node.ServerNames)
	r.Serve(server.Config{
		Host: server.Linux{}, Daemon: idleDaemon{r.groupViews, r.mover}, File: server.NoFile{}, Reports: r, Checks: noChecks,
		Program: m.program, Started: m.started, Log: m.log,
	})
	told, err := json.Marshal(health.NodeReport{GroupReport: health.GroupReport{Check: noChecks.Report()}, Program: m.program})
	if err != nil {
		panic("witness: cannot encode the health report: " + err.Error()) // plain data
	}
	r.Node.SetHealth(told)
	return data, r, nil
}

// noChecks are those of a node that has none.
var noChecks = check.New(check.Config{})

func withHint(err error) error {
	var moved *store.OtherMachineError
	switch {
	case errors.As(err, &moved):
		return api.WithHint(err, `if this witness no longer runs anywhere else: raftvip node move-here --data-dir `+moved.Path+`; otherwise remove the cluster from this witness and add it again`)
	case errors.Is(err, store.ErrRolledBack), errors.Is(err, store.ErrLogLost), errors.Is(err, store.ErrDamaged):
		return api.WithHint(err, `this witness must not vote there under its old identity: run raftvip witness remove --force, then raftvip witness add --replace`)
	}
	return err
}

// withRemedy is an error as "witness list" shows it.
func withRemedy(err error) string { return strings.TrimSuffix(err.Error()+"; "+api.HintOf(err), "; ") }

// order has this witness stand for election after everybody else.
func (r *running) order(_, lost string) []string {
	var ids []string
	for _, n := range r.Node.State().SortedNodes() {
		if !n.Witness && n.ID != lost {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// Seen implements server.Config.Reports.
func (r *running) Seen() map[string]health.Seen {
	reports := r.Node.Reports()
	out := make([]health.Report, len(reports))
	for i, rep := range reports {
		out[i] = health.Report{NodeID: rep.NodeID, Raw: rep.Health, Age: rep.Age, Offset: rep.ClockOffset, Applied: rep.Applied}
	}
	return r.reports.Read(out)
}

// AddressFaults implements server.Config.Reports: a witness has no address that could be in trouble.
func (r *running) AddressFaults() []api.Trouble { return nil }

// groups are the leads of the groups that run here, the default one's first.
func (r *running) groups() []*lead {
	r.mu.Lock()
	defer r.mu.Unlock()
	var out []*lead
	here := r.Node.Groups()
	for _, id := range here {
		g := r.Node.Group(id)
		if g == nil {
			continue // it has just ended
		}
		if r.leads[id] == nil {
			r.leads[id] = &lead{id: id, node: r.Node, group: g, reports: r.Seen, log: r.log}
		}
		out = append(out, r.leads[id])
	}
	maps.DeleteFunc(r.leads, func(id string, _ *lead) bool { return !slices.Contains(here, id) })
	return out
}

func (r *running) groupViews() []view.Group {
	var out []view.Group
	for _, l := range r.groups() {
		out = append(out, view.Group{
			ID: l.id, Name: r.Node.GroupName(l.id), Raft: l.group, Owner: l, Reader: l,
		})
	}
	return out
}

func (r *running) mover(group string) commands.Mover {
	for _, l := range r.groups() {
		if l.id == group {
			return l
		}
	}
	return nil
}

// keepLeads hands over what this node is elected to lead, until ctx ends.
func (r *running) keepLeads(ctx context.Context) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changed := r.Node.Changed()
		next := lookAtAll(ctx, r.groups())
		if next == time.Second {
			next = wait.UntilAligned(next)
		}
		timer.Reset(next)
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
			var all sync.WaitGroup
			for _, l := range r.groups() {
				all.Go(l.stop)
			}
			all.Wait()
			return
		}
	}
}

// leave takes this witness out of the cluster.
func (m *member) leave(ctx context.Context) (string, error) {
	m.mu.Lock()
	r, fault := m.run, m.fault
	m.mu.Unlock()
	switch {
	case r == nil && fault != nil:
		return "", fmt.Errorf("this witness does not vote in cluster %s: %w", m.cluster, fault)
	case r == nil:
		return "", fmt.Errorf("this witness does not vote in cluster %s yet", m.cluster)
	case r.Node.Removed():
		return "the cluster had removed it already", nil
	}
	done, err := r.Server.Members.Leave(ctx, api.LeaveRequest{})
	return done.Message, err
}

// status is what is known of the cluster.
func (m *member) status() api.WitnessCluster {
	m.mu.Lock()
	id, r, fault := m.id, m.run, m.fault
	m.mu.Unlock()
	out := api.WitnessCluster{Cluster: m.cluster, Name: id.Name, Address: id.Chosen, State: api.WitnessJoining, LeaderHeard: -1, Disk: diskOf(m.dir)}
	if r == nil {
		if fault != nil {
			out.State, out.Faults = api.WitnessFault, []string{withRemedy(fault)}
		}
		return out
	}
	s, standing := r.Node.State(), r.Node.Group(state.DefaultGroup).Status()
	out.Address, out.Groups = r.Node.Advertise(), len(r.Node.Groups())
	out.Members = s.NodeNames()
	for nodeID, suffrage := range r.Node.Suffrages() {
		if suffrage == cluster.SuffrageVoter {
			out.Voters++
			if nodeID == id.NodeID {
				out.State = api.WitnessVotes
			}
		}
	}
	if standing.LeaderID != "" {
		out.Leader, out.LeaderHeard = owner.NameOf(s, standing.LeaderID), standing.Heard.Seconds()
	} else if out.State == api.WitnessVotes {
		out.State = api.WitnessNoLeader
	}
	if phase := r.Node.Phase(); phase != "" {
		out.Faults = append(out.Faults, phase)
	}
	if r.Node.Removed() {
		out.State = api.WitnessRemoved
	}
	for _, f := range r.Node.Findings() {
		out.Faults = append(out.Faults, f.Text+"; "+f.Hint)
	}
	if fault := r.Node.LogFault(); fault != "" {
		out.Faults = append(out.Faults, fault)
	}
	if barred := r.Node.FencedOut(); barred != nil {
		out.State = api.WitnessFault
	}
	return out
}

// stopped is what a directory says of a cluster whose node does not run.
func stopped(path, id string) api.WitnessCluster {
	dir := filepath.Join(path, clustersDir, id)
	out := api.WitnessCluster{Cluster: id, State: api.WitnessStopped, LeaderHeard: -1, Disk: diskOf(dir)}
	self, _, _, err := store.PeekDataDir(dir)
	if err != nil {
		out.State, out.Faults = api.WitnessFault, []string{withRemedy(withHint(err))}
		return out
	}
	out.Name, out.Address = self.Name, self.Chosen
	return out
}

// diskOf is what a directory takes, as far as it can be read.
func diskOf(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // it has just gone
		}
		if info, err := d.Info(); err == nil {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				sum += st.Blocks * 512
			}
		}
		return nil
	})
	return sum
}

// find is the one cluster whose ID begins so, of all.
func find(all []string, begins string) (string, error) {
	var found []string
	for _, id := range all {
		if strings.HasPrefix(id, begins) {
			found = append(found, id)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) == 0:
		return "", state.Refuse(state.CodeNotFound, `see "raftvip witness list"`, "this witness votes in no cluster %.40q", begins)
	}
	return "", state.Refuse(state.CodeBadRequest, "give more characters of the cluster ID", "%q matches several clusters: %s", begins, strings.Join(found, ", "))
}

// idleDaemon is the server.Daemon of a member that only votes.
type idleDaemon struct {
	groups func() []view.Group
	mover  func(group string) commands.Mover
}

func (d idleDaemon) Groups() []view.Group              { return d.groups() }
func (d idleDaemon) Mover(group string) commands.Mover { return d.mover(group) }
func (idleDaemon) Routers() []status.VirtualRouters    { return nil }
func (idleDaemon) Describe(*health.NodeReport)         {}
func (idleDaemon) Leave()                              {} // the process serves other clusters too

func (idleDaemon) Reload(context.Context, api.ReloadRequest) (api.ReloadResult, error) {
	return api.ReloadResult{}, errors.New("a witness has no configuration file")
}
