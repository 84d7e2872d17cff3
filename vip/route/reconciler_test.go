package route

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// fake is a Kernel in memory.
type fake struct {
	has   []string
	fail  map[string]error // of Add and Remove
	trace []string
}

func (f *fake) Missing(items []Item) ([]Item, error) {
	if err := f.fail["list"]; err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(items), func(i Item) bool { return slices.Contains(f.has, i.String()) }), nil
}

func (f *fake) Add(i Item) error {
	if err := f.fail[i.String()]; err != nil {
		return err
	}
	f.has = append(f.has, i.String())
	f.trace = append(f.trace, "+"+i.String())
	return nil
}

func (f *fake) Remove(i Item) error {
	if err := f.fail[i.String()]; err != nil {
		return err
	}
	at := slices.Index(f.has, i.String())
	if at < 0 {
		return ErrGone
	}
	f.has = slices.Delete(f.has, at, at+1)
	f.trace = append(f.trace, "-"+i.String())
	return nil
}

func (f *fake) took(t *testing.T, step, want string) {
	t.Helper()
	if got := strings.Join(f.trace, " "); got != want {
		t.Errorf("%s: got %q, want %q", step, got, want)
	}
	f.trace = nil
}

func routeItem(text string) Item { return Item{Route: &iproute.Route{Text: text}} }
func ruleItem(text string) Item  { return Item{Rule: &iproute.Rule{Text: text}} }

func TestKeeperAddsRestoresAndRemovesRoutes(t *testing.T) {
	kernel := &fake{fail: map[string]error{}}
	var log strings.Builder
	var told []string
	looked := 0
	k := NewReconciler(Config{Kernel: kernel, Log: slog.New(slog.NewTextHandler(&log, nil)), Looked: func() { looked++ }, Told: func(all []Problem) {
		told = append(told, fmt.Sprint(all))
	}})
	want := func(items ...Item) { k.reconcile(items) }
	once := Item{Route: &iproute.Route{Text: "o", Tracking: iproute.Tracking{NoTrack: true}}}

	want(routeItem("a"), routeItem("b"), ruleItem("r"), once)
	kernel.took(t, "in order", "+route a +route b +rule r +route o")
	want(routeItem("a"), ruleItem("r"), once, routeItem("c"))
	kernel.took(t, "what has changed", "-route b +route c")

	for range 3 {
		kernel.has = nil // by others' hand
		want(routeItem("a"), ruleItem("r"), once, routeItem("c"))
		kernel.took(t, "put back, but for no_track", "+route a +rule r +route c")
	}
	if n := strings.Count(log.String(), "restored a route"); n != 3 {
		t.Errorf("%d lines about what was put back, want one for each item:\n%s", n, &log)
	}

	// Where the kernel does not say what it has, nothing is done but what is certain.
	kernel.fail["list"] = errors.New("busy")
	want(ruleItem("r"), routeItem("d"))
	kernel.took(t, "without a list", "-route c -route a")
	delete(kernel.fail, "list")
	want(ruleItem("r"), routeItem("d"))
	kernel.took(t, "with a list", "+route d")
	if want := "[all routes and rules: busy] []"; strings.Join(told, " ") != want {
		t.Errorf("told %q, want %q", told, want)
	}

	// What cannot be added is tried again, what cannot be removed as well.
	told = nil
	kernel.fail["route e"] = errors.New("network is unreachable")
	for range 2 {
		want(ruleItem("r"), routeItem("d"), routeItem("e"))
	}
	if got := fmt.Sprint(k.Problems()); got != "[route e: network is unreachable]" || len(told) != 1 {
		t.Errorf("problems %s, told %q", got, told)
	}
	if !k.Tried(routeItem("e")) || k.Tried(routeItem("a")) || looked != 4 {
		t.Errorf("tried e: %v, a: %v; told %d times, want 4", k.Tried(routeItem("e")), k.Tried(routeItem("a")), looked)
	}
	delete(kernel.fail, "route e")
	kernel.fail["route d"] = errors.New("busy")
	want(routeItem("e"))
	kernel.took(t, "the other is removed", "-rule r +route e")
	delete(kernel.fail, "route d")
	want(routeItem("e"))
	kernel.took(t, "tried again", "-route d")
	barred := routeItem("e")
	barred.Barred = errors.New("it is another's")
	for range 2 {
		want(barred)
	}
	kernel.took(t, "barred", "-route e")
	if got := fmt.Sprint(k.Problems()); got != "[route e: it is another's]" {
		t.Errorf("problems %s", got)
	}
	want(routeItem("e"))
	kernel.took(t, "free again", "+route e")
	if err := k.end(); err != nil || len(kernel.has) != 0 || len(k.Problems()) != 0 {
		t.Errorf("at the end: %v, %q, %v", err, kernel.has, k.Problems())
	}
}

// TestRunReconcilesOnRequestAndEverySecond: it is looked when that is asked for, and each second while anything may be wanted.
func TestRunReconcilesOnRequestAndEverySecond(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		var looks atomic.Int32
		var more atomic.Bool
		kernel := &fake{}
		k := NewReconciler(Config{Kernel: kernel, Log: slog.New(slog.DiscardHandler), Looked: func() {}, Wanted: func() ([]Item, bool) {
			looks.Add(1)
			if more.Load() {
				return []Item{routeItem("a")}, true
			}
			return nil, false
		}})
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- k.Run(ctx) }()
		time.Sleep(time.Minute)
		if n := looks.Load(); n != 1 {
			t.Errorf("%d looks though nothing is wanted", n)
		}
		more.Store(true)
		k.Look()
		time.Sleep(time.Minute)
		if n := looks.Load(); n < 55 {
			t.Errorf("%d looks within a minute", n)
		}
		stop()
		if err := <-ended; err != nil || strings.Join(kernel.trace, " ") != "+route a -route a" {
			t.Errorf("at the end: %v, %q", err, kernel.trace)
		}
	})
}

// What the machine has without raftvip is not taken away.
func TestForeignRoutesAndRulesAreKept(t *testing.T) {
	address := Item{Address: &vip.Address{Link: "eth0"}}
	adding := Item{Route: &iproute.Route{Text: "a add", Order: iproute.Add}}
	kernel := &fake{fail: map[string]error{address.String(): ErrExists, adding.String(): ErrExists}}
	k := NewReconciler(Config{Kernel: kernel, Log: slog.New(slog.DiscardHandler), Told: func([]Problem) {}, Looked: func() {}})
	k.reconcile([]Item{address, adding})
	if got := k.Problems(); len(k.put) != 0 || len(got) != 1 || !strings.Contains(got[0].String(), "another route") {
		t.Errorf("put %v, problems %v", k.put, got)
	}
}

func TestKeeperWithoutALoggerRestoresARoute(t *testing.T) {
	kernel := &fake{}
	k := NewReconciler(Config{Kernel: kernel, Looked: func() {}, Told: func([]Problem) {}})
	for range 2 {
		kernel.has = nil
		k.reconcile([]Item{routeItem("a")})
		kernel.took(t, "added", "+route a")
	}
}
