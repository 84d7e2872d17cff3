package pair

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	labTimeout = 300 * time.Millisecond
	// latency is the delay of each message, and of each request to the register.
	latency = time.Millisecond
	// aWhile is enough for any step of the protocol, and shorter than the periodic exchange of notes.
	aWhile = 3 * time.Second
)

var errLab = errors.New("planted fault")

// A lab runs two real Keepers in virtual time. It plays their groups, disks, network and register,
// and fails if a node gets the vote while a lease of its peer may rely on it.
type lab struct {
	t    *testing.T
	a, b *machine // a has the lower ID, and leads at first

	// mu guards the lab and its machines. The test holds it, except while time passes.
	mu    sync.Mutex
	pair  state.Pair
	cutAt time.Time // when the nodes lost each other, or zero
	cells map[string]string
	// reads and creates count the requests to the register.
	reads, creates int
	absent, full   bool
	// overwrites makes each create succeed. With silently, it still reports an existing cell.
	overwrites, silently bool
	// forgetful makes new cells unreadable.
	forgetful bool
	// storeTime is the extra time of a create that stores a cell, and slow that of each request.
	storeTime, slow time.Duration
	// lateBy, if not 0, makes a create fail and take effect that much later.
	lateBy time.Duration
}

// A machine is the Host and the Disk of a Keeper, and outlives it.
type machine struct {
	*lab
	id     string
	peer   *machine
	keeper *Keeper // nil while the machine is down
	stop   func()

	view   View
	last   identity.Position
	term   uint64
	record Record
	// A save takes syncTime. With saveFails it stores the record, but returns an error.
	syncTime  time.Duration
	saveFails bool
	// deaf loses the register's replies.
	deaf           bool
	unfit, outdone bool
	// unsaved is Grant.Unsaved or Grant.Saving.
	unsaved bool
	// pausedUntil is when the heartbeats that followed a pause of the process are answered.
	pausedUntil time.Time
	// held is the last grant. usedAt is when the vote was last usable.
	held   bool
	usedAt time.Time
}

// inLab runs a test on a pair that has settled.
func inLab(t *testing.T, mode state.TiebreakMode, test func(l *lab, a, b *machine)) {
	testutil.Synctest(t, func(t *testing.T) {
		l := &lab{t: t, cells: map[string]string{markerCell("m"): "m"}}
		l.pair = state.Pair{Series: 5, Nodes: [2]string{"a", "b"}, Tiebreak: state.Tiebreak{Mode: mode, Marker: "m"}, Cells: "c"}
		l.a, l.b = &machine{lab: l, id: "a"}, &machine{lab: l, id: "b"}
		l.a.peer, l.b.peer = l.b, l.a
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, m := range []*machine{l.a, l.b} {
			m.view = View{Leading: m == l.a, Serves: true, Promise: labTimeout, Pace: labTimeout / 3}
			m.last, m.term = identity.Position{Term: 2, Index: 9}, 2
			m.start()
			defer m.kill()
		}
		l.pass(time.Second)
		l.a.view.Voter, l.b.view.Voter = l.pair.Voter(), l.pair.Voter()
		l.pass(exchangeEvery)
		test(l, l.a, l.b)
	})
}

// during lets the Keepers run while f does.
func (l *lab) during(f func()) {
	l.alarm()
	l.mu.Unlock()
	defer l.mu.Lock()
	f()
	synctest.Wait()
}

func (l *lab) pass(d time.Duration) { l.during(func() { time.Sleep(d) }) }

func (l *lab) alarm() {
	l.a.keeper.Vote().Alarm()
	l.b.keeper.Vote().Alarm()
}

func (l *lab) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *lab) cut() {
	if l.cutAt.IsZero() {
		l.cutAt = time.Now()
		time.AfterFunc(labTimeout/2, func() { l.locked(l.alarm) })
	}
}

func (l *lab) heal() { l.cutAt = time.Time{} }

// expect lets time pass, and checks which nodes may then use the vote.
func (l *lab) expect(after time.Duration, want, when string) {
	l.t.Helper()
	l.pass(after)
	got := ""
	for _, m := range []*machine{l.a, l.b} {
		if m.held {
			got += m.id
		}
	}
	if got != want {
		l.t.Fatalf("%s: %q may use the vote, want %q; a is %v and b is %v", when, got, want, l.a.record.Position, l.b.record.Position)
	}
}

func (m *machine) start() {
	boot := time.Now().Add(-time.Hour)
	k := NewKeeper(Config{
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Since(boot) },
		Open: func(string) (Register, error) { return labRegister{m}, nil },
		Fit: func() (fit, outdone bool) {
			m.locked(func() { fit, outdone = !m.unfit, m.outdone })
			return fit, outdone
		},
	})
	k.Bind(m, m)
	k.Vote().Attach(state.DefaultGroup, labGroup{m: m})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { k.Run(ctx) })
	m.keeper, m.stop = k, func() { cancel(); running.Wait() }
}

// kill ends the process. The nodes stay cut off from each other until heal.
func (m *machine) kill() {
	m.cut()
	m.keeper = nil
	m.follow()
	m.during(m.stop)
}

// stopCleanly is SIGTERM.
func (m *machine) stopCleanly() {
	k := m.keeper
	m.during(func() { k.Leave(context.Background()) })
	m.kill()
}

func (m *machine) lead() { m.view.Leading, m.peer.view.Leading = true, false }

// follow reads the grant.
func (m *machine) follow() {
	if m.held || m.unsaved {
		m.usedAt = time.Now()
	}
	grant := m.keeper.Vote().Grant()
	m.held, m.unsaved = grant.Held, grant.Unsaved || grant.Saving
	if (m.held || m.unsaved) && (m.peer.held || m.peer.unsaved || time.Since(m.peer.usedAt) < labTimeout) {
		m.t.Errorf("%s may use the vote while a lease of its peer may rely on it", m.id)
	}
}

func (m *machine) Self() (string, uint64)   { return m.id, 0 }
func (m *machine) Changed() <-chan struct{} { return nil }
func (m *machine) StatusChanged()           {}
func (m *machine) Keys(string) [][]byte     { return nil }

func (m *machine) State() *state.State {
	s := state.New()
	m.locked(func() { s.Pair = m.pair })
	return s
}

func (m *machine) Exchange(ctx context.Context, _ string, n Note) (Note, error) {
	travel := func() (peer *Keeper) {
		time.Sleep(latency)
		m.locked(func() {
			if m.cutAt.IsZero() && ctx.Err() == nil {
				peer = m.peer.keeper
			}
		})
		return peer
	}
	if peer := travel(); peer != nil {
		if reply, err := peer.Answer(m.id, n); travel() != nil {
			return reply, err
		}
	}
	return Note{}, errLab
}

func (m *machine) Load() (r Record, _ error) {
	m.locked(func() { r = m.record })
	return r, nil
}

func (m *machine) Save(r Record) error {
	var took time.Duration
	m.locked(func() { took = m.syncTime })
	time.Sleep(took)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.record = r
	if m.saveFails {
		return errLab
	}
	return nil
}

type labGroup struct {
	Group       // a Keeper does not use the LAN
	m           *machine
	silentUntil time.Time
}

func (g labGroup) GrantChanged() { g.m.locked(g.m.follow) }

func (g labGroup) View() (v View) {
	g.m.locked(func() {
		v = g.m.view
		if !g.m.cutAt.IsZero() {
			v.Silence = time.Since(g.m.cutAt)
		}
	})
	g.m.locked(func() {
		if time.Now().Before(g.m.pausedUntil) {
			v.Silence = labTimeout * 6 / 10
		}
	})
	if time.Now().Before(g.silentUntil) {
		v.Silence = time.Minute
	}
	return v
}

func (g labGroup) LogEnd() (last identity.Position, term uint64) {
	g.m.locked(func() { last, term = g.m.last, g.m.term })
	return last, term
}

type labRegister struct{ *machine }

func (labRegister) Run(ctx context.Context) error { <-ctx.Done(); return nil }

func (r labRegister) request(ctx context.Context, serve func() (ok bool)) error {
	var slow time.Duration
	r.locked(func() { slow = r.slow })
	if err := wait.Sleep(ctx, latency+slow); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.absent || !serve() || r.deaf {
		return errLab
	}
	return nil
}

func (r labRegister) Create(ctx context.Context, cell, value string) (created bool, err error) {
	create := func() bool {
		_, exists := r.cells[cell]
		if !exists || r.overwrites {
			r.cells[cell] = value
		}
		return !exists || r.overwrites && !r.silently
	}
	var storing time.Duration
	defer func() { time.Sleep(storing) }()
	err = r.request(ctx, func() bool {
		r.creates++
		if r.full {
			return false
		}
		if r.lateBy != 0 && !strings.Contains(cell, "scratch") {
			time.AfterFunc(r.lateBy, func() { r.locked(func() { create() }) })
			return false
		}
		created = create()
		if created {
			storing = r.storeTime
		}
		return true
	})
	return created, err
}

func (r labRegister) Read(ctx context.Context, cell string) (value string, found bool, err error) {
	err = r.request(ctx, func() bool {
		r.reads++
		value, found = r.cells[cell]
		return !r.forgetful || !strings.Contains(cell, "scratch")
	})
	return value, found, err
}
