package daemontest

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/daemon/tiebreak"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
	"github.com/raftvip/raftvip/internal/node/configfile"
)

// A process is one run of "raftvip run". It implements the parts of a daemon.Env.
type process struct {
	*Machine
	kernel *kernel
	clock  pauseClock
	daemon atomic.Pointer[daemon.Daemon]
	// term is SIGTERM. started is called when the daemon is built, has to wait, or has failed.
	term, started context.CancelFunc
	// ended is closed when all goroutines have returned, and err is set.
	ended chan struct{}
	err   error
	// ready is closed when the daemon has told systemd so.
	ready chan struct{}
	// restarting means that term is a part of a restart, and exited that the daemon has left its addresses in place.
	restarting, exited atomic.Bool

	// The fields below are guarded by w.mu.

	// dead means that the process was killed. Goroutines cannot be killed, so they shut down, and
	// nothing that they do has an effect.
	dead bool
	// diskAtDeath is the copy of the data directory that replaces it when the goroutines have ended.
	diskAtDeath   string
	control, page *listener
}

// Start waits for the end of the last daemon, and starts one. The kernel is fresh, unless it carries a lease. It returns when
// the daemon runs, waits for something that it lacks, or has failed.
func (m *Machine) Start() {
	if m.process != nil {
		<-m.process.ended
	}
	p := &process{Machine: m, ended: make(chan struct{}), ready: make(chan struct{})}
	p.kernel = m.kernelFor(p)
	var running, starting context.Context
	running, p.term = context.WithCancel(context.Background())
	starting, p.started = context.WithCancel(context.Background())
	m.w.mu.Lock()
	m.process = p
	m.w.mu.Unlock()
	go func() {
		defer close(p.ended)
		defer p.started()
		p.err = p.run(running)
		m.w.Net.unplug(m.IP)
		if copied := p.copyAtDeath(); copied != "" {
			p.err = m.RestoreDir(copied)
		}
	}()
	<-starting.Done()
}

func (p *process) run(ctx context.Context) error {
	queue := logqueue.New(p)
	defer queue.Start(func(dropped int) { p.w.Say("%s dropped %d log lines", p.Name, dropped) })(time.Millisecond)
	env := daemon.Env{
		Log: slog.New(slog.NewTextHandler(queue, nil)).With("on", p.Name), Machine: p, Network: p, Addresses: ownRoutes{p.w.Net.Endpoint(p.IP), p.OwnIP()},
		Inspector: inspector{p}, Service: service{p}, Units: &p.Units, Sockets: &p.Units, Knocks: knocks{p.Machine}, Cards: cardHost{p},
		Files:   &config.Options{HostName: p.Name, FS: syntax.Rooted(&p.files)},
		Tracked: p.Tracked, Tiebreak: tiebreak.Env{Network: p.frames(), Register: registerClient{p}, IsCard: p.isCard, WatchArrivals: p.watchArrivals},
		PauseClock: p.clock.now, OpenCloud: p.openCloud, Mounted: p.Disks.list, InPlace: inPlaceHost{p},
	}
	if p.w.Hosting != nil {
		env.RunHook = hostedHooks{p}
	} else if p.RunHook != nil {
		env.RunHook = ownHooks{p}
	}
	ready := sync.OnceFunc(func() { close(p.ready) })
	for {
		d, err := daemon.Start(ctx, configfile.Settings{ConfigPath: p.ConfigPath, DataDir: p.Dir, Program: "test"}, env, nil)
		if err != nil {
			return err
		}
		p.daemon.Store(d)
		p.started()
		if err := d.Run(ctx, ready); !d.Again() || ctx.Err() != nil {
			return err
		}
	}
}

// ownRoutes is an Endpoint whose packets leave from source, which NAT may translate.
type ownRoutes struct {
	Endpoint
	source netip.Addr
}

func (r ownRoutes) SourceTowards(string) (netip.Addr, bool) { return r.source, true }

// Write receives the daemon's log.
func (p *process) Write(lines []byte) (int, error) {
	switch {
	case p.isDead():
		return len(lines), nil
	case p.Log != nil:
		return p.Log.Write(lines)
	}
	return p.w.trace.Write(lines)
}

func (p *process) isDead() bool {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.dead
}

func (p *process) copyAtDeath() string {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	return p.diskAtDeath
}

// Daemon returns the daemon that was started last, or nil while it cannot start.
func (m *Machine) Daemon() *daemon.Daemon { return m.current().daemon.Load() }

// Node returns the cluster node of the daemon that was started last.
func (m *Machine) Node() *cluster.Node { return m.Daemon().Node() }

func (m *Machine) current() *process {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.process
}

func (m *Machine) knowsAsVoter(other *Machine) bool {
	return m.Daemon() != nil && other.Daemon() != nil && m.Node().State().Founded() && m.Node().Suffrages()[other.Node().Self().NodeID] == cluster.SuffrageVoter
}

// Running reports whether the daemon has neither ended nor been killed.
func (m *Machine) Running() bool {
	p := m.current()
	select {
	case <-p.ended:
		return false
	default:
		return !p.isDead()
	}
}

// Terminate sends SIGTERM, and does not wait.
func (m *Machine) Terminate() { m.process.term() }

// Wait waits for the daemon to end, and returns its error.
func (m *Machine) Wait() error {
	select {
	case <-m.process.ended:
		return m.process.err
	case <-time.After(5 * time.Minute):
		return fmt.Errorf("the daemon of %s does not end", m.Name)
	}
}

// Stop sends SIGTERM and waits for a clean end.
func (m *Machine) Stop() {
	m.w.judge.Helper()
	m.Terminate()
	m.w.must(m.Wait())
}

// Kill is kill -9. The kernel keeps the addresses, and the guard silences them at the end of the lease.
func (m *Machine) Kill() {
	synctest.Wait()
	if m.Running() {
		m.killNow()
	}
}

func (m *Machine) killNow() {
	copied := m.Dir + ".killed"
	m.w.must(m.CopyDir(copied))
	m.w.mu.Lock()
	m.process.diskAtDeath = copied
	m.w.mu.Unlock()
	m.die()
}

func (m *Machine) die() {
	m.w.mu.Lock()
	m.process.dead = true
	m.process.kernel.thaw()
	m.w.mu.Unlock()
	m.w.Net.unplug(m.IP)
	m.process.term()
}

// PowerOff cuts the power. The function that it returns boots the machine and starts the daemon.
func (m *Machine) PowerOff() (powerOn func()) {
	plugIn := m.Isolate()
	m.Crash()
	return func() { plugIn(); m.Start() }
}

// Crash ends the daemon and its kernel. Unlike PowerOff, it leaves the network to the caller.
func (m *Machine) Crash() {
	m.Kill()
	m.process.kernel.powerOff()
}

// Started reports whether Start has ever been called.
func (m *Machine) Started() bool { return m.current() != nil }

// Stall holds up all that the daemon sends, receives and asks of its kernel, and lets it through
// late. Unlike under SIGSTOP, its timers go on. The daemon stalls with mutexes held, so this needs
// the runtime of internal/lab/cmd/sim, in which time passes then.
func (m *Machine) Stall() (resume func()) {
	reconnect, k := m.Pause(), m.process.kernel
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	k.thawed = make(chan struct{})
	return sync.OnceFunc(func() {
		m.w.mu.Lock()
		k.thaw()
		m.w.mu.Unlock()
		reconnect()
	})
}

// Stalled reports whether Stall is in effect.
func (m *Machine) Stalled() bool {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	return m.process.kernel.thawed != nil
}

// Directions returns the directions from the machine to the router and to each machine, and those back.
func (m *Machine) Directions() (out, in []Direction) {
	ends := []netip.Addr{Router}
	for _, other := range m.w.Machines {
		ends = append(ends, other.IP)
	}
	for _, ip := range ends {
		out, in = append(out, Direction{m.IP, ip}), append(in, Direction{ip, m.IP})
	}
	return out, in
}

// Isolate drops all packets from and to the machine. Its link keeps the carrier.
func (m *Machine) Isolate() (heal func()) {
	out, in := m.Directions()
	return m.w.Net.Cut(append(out, in...)...)
}

// CutFrom drops the packets between the daemons of two machines. ARP still passes.
func (m *Machine) CutFrom(other *Machine) (heal func()) {
	return m.w.Net.Cut(Direction{m.IP, other.IP}, Direction{other.IP, m.IP})
}
