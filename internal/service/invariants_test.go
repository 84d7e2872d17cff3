package service

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
)

// checkInvariants checks a change, which ends with judge, against the comment of tracked.
func checkInvariants(t *testing.T, before, s tracked) {
	t.Helper()
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\nbefore %+v\nafter  %+v", invariant, before, s)
		}
	}
	check(s.marker.IsZero() || s.void.IsZero(), "a marker is not both present and void")
	hasObservations := s.stall.last.suspicious() || !s.seenAt.IsZero() || s.listened
	check(!hasObservations || !s.marker.IsZero(), "observations need a marker")

	up, down := s.shown.State == api.ServiceUp, s.shown.State == api.ServiceDown
	check(up || down, "the state is up or down")
	check(!s.shown.Presumed || s.shown.Checking, "a presumed service is checking")
	upBeforeSetUp := up && !s.setUp
	check(!s.shown.Checking || upBeforeSetUp, "a checking service is up, and not set up")
	works := s.runs() && !s.stall.hung()
	check(s.shown.Checking || up == works, "a service is up exactly while it runs and does not hang")
	explainsFailure := s.shown.Error != "" || s.shown.Unbound != "" || s.shown.Starting
	check(!explainsFailure || down, "only a service that is down has Error, Unbound or Starting")
	staysDownWithCause := down && before.shown.State == api.ServiceDown && before.shown.Cause != ""
	losesCause := s.shown.Cause != before.shown.Cause && (s.shown.Cause == "" || s.shown.Cause == api.ServiceStarting)
	check(!staysDownWithCause || !losesCause, "a service that stays down keeps a cause")
	checkStall(t, s.stall)
}

// checkStall checks the invariants in the comment of stall.
func checkStall(t *testing.T, s stall) {
	t.Helper()
	if countsWhileRunning := s.stopped > 0 && !s.last.stopped(); countsWhileRunning {
		t.Fatalf("time is counted although a process runs: %+v", s)
	}
	for port := range s.blocked {
		if s.last.queued[port] == 0 {
			t.Fatalf("port %d is blocked without a queue: %+v", port, s)
		}
	}
	if hungAndFull := s.hung() && s.full(); hungAndFull {
		t.Fatalf("the service is both hung and full: %+v", s)
	}
}

// A randomMachine is a Manager with one service. Its systemd answers at random, whatever the marker says.
type randomMachine struct {
	Manager
	random  *rand.Rand
	marker  time.Time
	stopped bool
	// slowCall is called in each method but Marker, and duringShow in Show.
	slowCall, duringShow func()
	// exitWatches are the contexts of the calls of AwaitExit.
	exitWatches []context.Context
}

func (m *randomMachine) AwaitExit(ctx context.Context, _ Unit) Exit {
	m.exitWatches = append(m.exitWatches, ctx)
	<-ctx.Done()
	return ExitUnknown
}

func (m *randomMachine) Marker(string) time.Time { return m.marker }

func (m *randomMachine) Track(context.Context, string) error {
	m.slowCall()
	return []error{nil, nil, ErrNotFound, errors.New("denied")}[m.random.IntN(4)]
}

func (m *randomMachine) Show(context.Context, string) (Unit, error) {
	m.slowCall()
	m.duringShow()
	units := []Unit{
		{ActiveState: "active", SubState: "running", MainPID: 10, Cgroups: []Cgroup{{}}},
		{ActiveState: "active", SubState: "running"},
		{ActiveState: "active", SubState: "running", NRestarts: 1},
		{ActiveState: "active", SubState: "exited"},
		{ActiveState: "active", Job: "restart"},
		{ActiveState: "activating"},
		{ActiveState: "failed", Result: "exit-code", Unbound: "192.0.2.10:80"},
		{ActiveState: "inactive"},
		{ActiveState: "inactive", LoadState: "not-found"},
	}
	if m.random.IntN(10) == 0 {
		return Unit{}, errors.New("timeout")
	}
	return units[m.random.IntN(len(units))], nil
}

func (m *randomMachine) Processes([]Cgroup) iter.Seq[Process] {
	m.slowCall()
	return slices.Values([]Process{{PID: 10, Stopped: m.stopped}})
}

// checkTracker checks an event against the comment of Tracker. latest is askAt before the event, or during its question.
func checkTracker(t *testing.T, m *randomMachine, before, s tracked, latest time.Time) {
	t.Helper()
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\nbefore %+v\nafter  %+v", invariant, before, s)
		}
	}
	polled, judged := before, s
	polled.seenAt, polled.listened = s.seenAt, s.listened
	judged.judge(time.Now())
	check(reflect.DeepEqual(polled, s) || judged.shown == s.shown, "each change but that of a poll ends with judge")
	check(!s.askAt.After(latest), "askAt is postponed only before a question")
	m.exitWatches = slices.DeleteFunc(m.exitWatches, func(ctx context.Context) bool { return ctx.Err() != nil })
	check(len(m.exitWatches) <= 1, "a service has at most one exit watch")
}

// walkTracker checks a Tracker after each of many random events.
func walkTracker(t *testing.T, random *rand.Rand) {
	const name = "web"
	m := &randomMachine{random: random}
	tracker := New(Config{Manager: m, Owning: func() bool { return true }, Changed: new(wait.Signal), Log: slog.New(slog.DiscardHandler)})
	in := inspector{Tracker: tracker, planned: lookIdle, signs: make(map[string]signs)}
	defer tracker.loops.Wait()
	defer tracker.unwatchExit(name)
	m.slowCall = func() {
		if !tracker.mu.TryLock() {
			t.Fatal("violated: only Marker is called under mu")
		}
		tracker.mu.Unlock()
	}
	s := tracker.update(name, func(*tracked) {})
	for range 200 {
		time.Sleep(lookClosely)
		latest := s.askAt
		m.duringShow = func() {
			latest = tracker.update(name, func(s *tracked) {
				if changes := random.IntN(4) == 0; changes {
					s.askBy(time.Now())
				}
			}).askAt
		}
		switch random.IntN(16) {
		case 0, 1:
			m.marker = time.Now()
		case 2:
			m.marker = time.Time{}
		case 3:
			m.stopped = !m.stopped
		case 4:
			tracker.setUp(t.Context(), name)
		case 5:
			exit := []Exit{ExitOfMain, ExitOfAll}[random.IntN(2)]
			tracker.update(name, func(s *tracked) { s.exit(exit, s.answer.marker, time.Now()) })
		case 6, 7, 8:
			tracker.watchExit(t.Context(), name, tracker.ask(t.Context(), name).answer)
			synctest.Wait()
		default:
			in.step(s, in.look(s, nil))
		}
		before := s
		s = tracker.copies()[0]
		checkTracker(t, m, before, s, latest)
		checkInvariants(t, before, s)
		before, s = s, tracker.update(name, func(*tracked) {})
		checkInvariants(t, before, s)
	}
}

func TestRandomEventsKeepTheInvariants(t *testing.T) {
	for seed := range uint64(50) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) { walkTracker(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

// checkURL checks one step against the comment of urlState.
func checkURL(t *testing.T, before, s urlState) {
	t.Helper()
	check := func(holds bool, invariant string) {
		if !holds {
			t.Fatalf("violated: %s\nbefore %+v\nafter  %+v", invariant, before, s)
		}
	}
	check(!s.Checking, "a result ends the state checking")
	downWithReason := s.State == api.ServiceDown && s.Cause == api.ServiceFailed && s.Detail != ""
	check(s.State == api.ServiceUp || downWithReason, "the URL is up, or down with a reason")
	mayChange := before.Checking || !before.doubted.IsZero()
	check(s.State == before.State || mayChange, "a single result changes no known state")
}

func TestRandomResultsKeepTheInvariantsOfAURL(t *testing.T) {
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random, s, now := rand.New(rand.NewPCG(seed, 0)), newURLState("http://localhost/"), time.Unix(1, 0)
			for range 100 {
				before, began := s, now
				now = now.Add(urlRetry)
				s = s.step([]string{"", "status 503"}[random.IntN(2)], began, now, random.IntN(2) == 0)
				checkURL(t, before, s)
			}
		})
	}
}
