package differential

import (
	"context"
	"encoding/json"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const (
	// Timeout is the default heartbeat timeout.
	Timeout = daemontest.Heartbeat
	// recoverWithin is how long the pair may take to be healthy again after all faults have ended.
	recoverWithin = 90 * time.Second
	registerAt    = "file:///register"
)

// tracing adds the requests and announcements to the trace of daemontest.
var tracing = os.Getenv("RAFTVIP_TEST_LOG") != ""

// A world is one layout, with the daemons on one copy of its network and the routers on the other.
type world struct {
	t       *testing.T
	daemons *daemontest.World
	// lasting are the faults in force, oldest first. Only the test's goroutine uses it and the next two.
	lasting []*event
	heals   map[daemontest.Direction]func()
	thaws   [2]func()
	// commands are the operator's commands that still run.
	commands sync.WaitGroup

	// mu guards the fields below. The daemons' world may be locked meanwhile, so it is not called then.
	mu sync.Mutex
	conditions
	machines []*daemontest.Machine
	routers  [][2]*router
	judge    *judge
	random   *rand.Rand
	// recording is nil unless the run is recorded.
	recording io.Writer
}

// inWorld forms a pair as init and join do, and passes it to use.
func inWorld(t *testing.T, l *layout, use func(*world)) {
	daemontest.Run(t, func(t *testing.T, daemons *daemontest.World) {
		w := &world{t: t, daemons: daemons, heals: map[daemontest.Direction]func(){}, random: rand.New(rand.NewPCG(1, 1))}
		w.conditions = conditions{layout: l, timeout: l.firstTimeout()}
		w.judge, daemons.Wiring = newJudge(w), &wiring{world: w}
		w.addRouters()
		hookDisks(w.useDisk)
		for node := range firstNeighbour {
			m := daemons.Add(l.file(node, false))
			m.IP = l.addr(l.daemonsLink(), node+1)
			w.machines, w.nodes[node].down = append(w.machines, m), true
		}
		w.machines[0].Init()
		w.start(0)
		daemons.AwaitVoters(w.machines[0])
		if err := w.machines[1].Join(w.machines[0], daemontest.JoinOptions{}); err != nil {
			t.Fatal(err)
		}
		w.start(1)
		if daemons.AwaitVoters(w.machines[:2]...); l.register {
			daemons.Await(daemontest.Patience, func() error {
				return call(w.machines[0], api.PathTiebreakSet, api.TiebreakRequest{Setting: registerAt})
			})
		}
		if l.neighbours {
			w.addNeighbours()
		}
		if err := w.awaitHealth(); err != nil {
			t.Fatalf("%s: the pair does not form: %v", l.name, err)
		}
		if use(w); tracing && w.finding() != nil {
			daemons.Say("%v", w.finding())
			time.Sleep(10 * Timeout) // the trace shows how it ends
		}
		w.end()
	})
}

func (w *world) end() {
	w.locked(func() {
		w.judge.active = false
		for node := range w.nodes {
			w.nodes[node].down = true // ends the routers
		}
	})
	for _, thaw := range w.thaws {
		if thaw != nil {
			thaw()
		}
	}
	for _, m := range w.machines {
		if m.Started() {
			m.PowerOff()
		}
	}
	w.commands.Wait()
	w.daemons.ForgetOverlaps()
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) now() conditions {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.conditions
}

// changeRouters alters the conditions without telling the daemons. Any goroutine may call it.
func (w *world) changeRouters(alter func(*conditions)) (before, after conditions) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.judge.observe()
	before = w.conditions
	alter(&w.conditions)
	w.judge.note(&before)
	w.judge.noteRejoin(&before)
	for _, both := range w.routers {
		both[0].follow()
		both[1].follow()
	}
	w.judge.observe()
	return before, w.conditions
}

// change alters the conditions, and tells both sides.
func (w *world) change(alter func(*conditions)) {
	before, after := w.changeRouters(alter)
	for from, m := range w.machines {
		for to, other := range w.machines {
			w.cut(daemontest.Direction{From: m.IP, To: other.IP}, from != to && !after.daemonsPass(from, to))
		}
		// The register lies beyond the gateway.
		w.cut(daemontest.Direction{From: m.IP, To: daemontest.Router}, after.gateway.off || !after.sends(from, 0))
		w.cut(daemontest.Direction{From: daemontest.Router, To: m.IP}, after.gateway.off || !after.receives(from, 0))
		if after.nodes[from].down {
			continue
		}
		for link := range after.subnets {
			m.Tracked.Set(linkNames[link], after.carrier(from, link))
		}
		if m.Tracked.Set(checked, !after.nodes[from].failing); !before.nodes[from].down {
			after.setLinks(from, m.Host(), &before)
		}
	}
	if after.lossy {
		w.daemons.Net.SetUsualWeather(daemontest.Weather{Lost: lossPercent})
	} else if before.lossy {
		w.daemons.Net.SetUsualWeather(daemontest.Weather{})
	}
}

func (w *world) cut(d daemontest.Direction, lost bool) {
	if heal := w.heals[d]; heal == nil && lost {
		w.heals[d] = w.daemons.Net.Cut(d)
	} else if heal != nil && !lost {
		heal()
		delete(w.heals, d)
	}
}

// start boots a machine if it is off, and starts its daemon and its routers.
func (w *world) start(node int) {
	m := w.machines[node]
	if m.Started() {
		w.daemons.Say("the last daemon of %s has ended: %v", m.Name, m.Wait())
	}
	w.change(func(c *conditions) {
		w.judge.stepAt = time.Now() // the last process may have taken a while to end
		n := &c.nodes[node]
		n.off, n.down, n.stopped, n.raised = false, false, false, n.raisedInFile
	})
	m.Start()
	w.locked(func() { w.judge.startedAt[node] = time.Now() }) // opening the data directory may have waited for the disk
}

func call[In any](m *daemontest.Machine, path string, in In) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := daemontest.CallContext[json.RawMessage](ctx, m, path, in)
	return err
}

// operator returns a machine on which an operator can run a command, or nil. It prefers node.
func (w *world) operator(node int) *daemontest.Machine {
	for _, node := range []int{node, 1 - node} {
		if now := w.now(); now.runs(node) {
			return w.machines[node]
		}
	}
	return nil
}

// command starts an operator's command, which may be refused. The next event may fall into it.
func command[In any](w *world, node int, path string, in In, done func(error)) {
	m := w.operator(node)
	if m == nil {
		done(api.ErrNoDaemon)
		return
	}
	w.commands.Go(func() {
		err := call(m, path, in)
		w.daemons.Say("%s %+v on %s: %v", path, in, m.Name, err)
		done(err)
	})
}

// wait lets time pass. A router is drained while its node knows itself to be.
func (w *world) wait(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		time.Sleep(min(time.Until(end), AdvertEvery, w.firstTimeout()))
		for node, m := range w.machines[:2] {
			if now := w.now(); now.runs(node) && m.Daemon() != nil && drained(m) != now.nodes[node].drained {
				w.change(func(c *conditions) { c.nodes[node].drained = !c.nodes[node].drained })
			}
		}
		w.followTimeout()
		w.locked(w.judge.observe) // some exceptions end with time
	}
}

// followTimeout tells the judge of a timeout that has risen.
func (w *world) followTimeout() {
	for node, m := range w.machines[:2] {
		if now := w.now(); !w.auto || !now.runs(node) || m.Daemon() == nil {
			continue
		}
		timeout := m.Node().LastKnownState().Heartbeat.Promise()
		w.locked(func() {
			if timeout > w.timeout && !w.judge.paused {
				w.judge.find(Slowed, time.Now(), "the timeout rises to %v, although no machine has paused", timeout)
			}
			w.timeout = max(w.timeout, timeout)
		})
	}
}

func drained(m *daemontest.Machine) bool {
	return m.Node().LastKnownState().Nodes[m.Node().Self().NodeID].Drained && !m.Daemon().Tiebreak().IgnoresDrain()
}
