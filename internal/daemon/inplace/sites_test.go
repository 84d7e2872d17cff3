package inplace_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// This file builds the sites of daemon_test.go, and says what a restart must leave untouched on them.

var second = netip.MustParseAddr("192.0.2.101")

const (
	haproxy = "haproxy"
	tracks  = "track_service {\n haproxy\n }"
	route   = "virtual_routes {\n 198.18.0.0/24 dev " + dt.Link + "\n }"
	// startTakes is the time between two processes.
	startTakes = 300 * time.Millisecond
)

// file has an instance with a route, and a hook that the Hosting counts in every state.
func file(priority int, extra ...string) string {
	return dt.File(priority, append(extra, route, `notify "/bin/true move"`)...)
}

// twoGroups has the groups WEB and DB.
func twoGroups(web, db int) string {
	other := strings.NewReplacer("WEB", "DB", "id 51", "id 52", dt.VIP.String(), second.String())
	return "raft {\n ownership separate\n}\n" + file(web) + other.Replace(dt.File(db))
}

// A site is a cluster whose first machine owns dt.VIP.
type site struct {
	*dt.World
	t              *testing.T
	owner, standby *dt.Machine
	health         api.HealthState
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

type builder func(*testing.T, *dt.World)

func of(files ...string) builder { return func(_ *testing.T, w *dt.World) { w.Start(files...) } }

func under(tiebreak string, files ...string) builder {
	return func(_ *testing.T, w *dt.World) {
		all := w.Start(files...)
		dt.Must[api.Tiebreak](all[0], api.PathTiebreakSet, api.TiebreakRequest{Setting: tiebreak})
	}
}

func withWitness(t *testing.T, w *dt.World) {
	all := w.Start(file(150), file(100))
	witness := w.Add(file(100))
	testutil.Must(t, witness.Join(all[0], dt.JoinOptions{Witness: true}))
	witness.Start()
	w.AwaitVoters(w.Machines...)
}

func hosted(t *testing.T, w *dt.World) {
	owner, standby := w.Add(file(150)), w.Add(file(100))
	standby.Renumber(netip.MustParseAddr("198.51.100.2"))
	w.LAN.Set(dt.LANFaults{Split: true})
	owner.Init()
	owner.Start()
	w.AwaitVoters(owner)
	testutil.Must(t, standby.Join(owner, dt.JoinOptions{}))
	standby.Start()
	time.Sleep(20 * time.Second)
	dt.Must[api.Tiebreak](owner, api.PathTiebreakSet, api.TiebreakRequest{Setting: "routed"})
}

func inCloud(_ *testing.T, w *dt.World) {
	w.Loopbacks = true
	all := w.Start(file(150), file(100))
	dt.Must[api.SetResult](all[0], api.PathSet, api.SetRequest{Set: state.SetCommand{Cloud: new("aws")}, Force: true})
}

var (
	pair  = of(file(150), file(100))
	sites = map[string]builder{
		"default pair":     pair,
		"equal priorities": of(file(100), file(100)),
		"tiebreak owner":   under("owner", file(150), file(100)),
		"register":         under("file:///register", file(150), file(100)),
		"routed":           hosted,
		"cloud":            inCloud,
		"witness":          withWitness,
		"three nodes":      of(file(150), file(120), file(100)),
		"groups together":  of(twoGroups(150, 150), twoGroups(100, 100)),
		"groups apart":     of(twoGroups(150, 100), twoGroups(100, 150)),
		"groups of three":  of(twoGroups(150, 100), twoGroups(100, 150), twoGroups(90, 90)),
	}
)

func run(t *testing.T, build builder, test func(site)) {
	t.Helper()
	dt.Run(t, func(t *testing.T, w *dt.World) {
		w.Hosting = new(dt.Hosting)
		build(t, w)
		time.Sleep(25 * time.Second)
		s := site{World: w, t: t, owner: w.Machines[0], standby: w.Machines[min(1, len(w.Machines)-1)]}
		s.health = s.owner.Status().Health.State
		s.forget()
		test(s)
	})
}

// eachSite runs a test on all sites. Without the long tests, those are the ones named.
func eachSite(t *testing.T, short []string, test func(site)) {
	for name, build := range sites {
		t.Run(name, func(t *testing.T) {
			if !slices.Contains(short, name) {
				testutil.Long(t)
			}
			run(t, build, test)
		})
	}
}

func (s site) forget() {
	s.Hosting.Requests()
	s.Cloud.Counts()
	s.LongestGap()
	for _, m := range s.Machines {
		m.Events()
	}
}

func (s site) history() []api.Move {
	return dt.Must[[]api.Move](s.standby, api.PathHistory, struct{}{})
}

func (s site) moves() (n int) {
	for _, m := range s.history() {
		if !m.Restart {
			n++
		}
	}
	return n
}

// leave is the first half of a restart that must be in place.
func (s site) leave(m *dt.Machine) {
	s.t.Helper()
	m.BeginRestart()
	if !m.AwaitExit() {
		s.t.Fatalf("%v has not restarted in place", m)
	}
}

func (s site) restart(m *dt.Machine) {
	s.t.Helper()
	s.leave(m)
	time.Sleep(startTakes)
	m.Start()
	m.AwaitReady()
}

// wantUntouched fails if the clients or the provider could have noticed something on the machines since forget.
func (s site) wantUntouched(machines ...*dt.Machine) {
	s.t.Helper()
	for _, m := range machines {
		for _, event := range m.Events() {
			if verb, _, _ := strings.Cut(event, " "); slices.Contains([]string{"silent", "answers", "add", "delete", "reset"}, verb) {
				s.t.Errorf("%v: %s", m, event)
			}
		}
	}
	for _, r := range s.Hosting.Requests() {
		if slices.Contains(machines, r.From) {
			s.t.Errorf("%v has run a hook of %s", r.From, r.Instance)
		}
	}
	if moves, _ := s.Cloud.Counts(); moves != 0 {
		s.t.Errorf("the provider has moved an address %d times", moves)
	}
	if gap := s.LongestGap(); gap != 0 && !s.Loopbacks { // in a cloud, an address on lo has no guard
		s.t.Errorf("an address was silent for %v", gap)
	}
}

// awaitAsBefore waits for the verdict that the site had before the test.
func (s site) awaitAsBefore() {
	s.t.Helper()
	s.Await(dt.Patience, func() error {
		for _, m := range s.Machines {
			if h := m.Status().Health; h.State != s.health {
				return fmt.Errorf("%v says %+v, want %s", m, h, s.health)
			}
		}
		return nil
	})
}

func (s site) wantTimeout(want state.HeartbeatSetting) {
	s.t.Helper()
	s.Await(dt.Patience, func() error {
		if got := s.standby.Node().State().Heartbeat; got != want {
			return fmt.Errorf("the timeout is %+v, want %+v", got, want)
		}
		return nil
	})
}
