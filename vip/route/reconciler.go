package route

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// pollInterval is how often the items are checked. On a router with a full Internet table, the
// kernel is slow to find ours, so checks are limited to one part in shareOfTime of the time.
const (
	pollInterval = time.Second
	shareOfTime  = 50
	// remind is the minimum time between log lines about an item that is removed repeatedly.
	remind = time.Minute
)

// Config configures a Keeper. All fields but Inherited, Kept and Log are required.
type Config struct {
	Kernel Kernel
	// Wanted returns the wanted items in the order in which to add them: a route comes after the
	// addresses that it needs. more is true if the list may change without a call of Look.
	Wanted func() (items []Item, more bool)
	// Inherited is called after Wanted. It returns the routes and rules that keepalived has left, each once.
	Inherited func() []Item
	// Kept is called after Wanted too. It returns the items that an earlier process has added, each once.
	Kept func() []Item
	// Told is called when the Problems change.
	Told func([]Problem)
	// Looked is called when the set of Tried items changes.
	Looked func()
	Log    *slog.Logger
}

// A Problem is an item that cannot be added or removed.
type Problem struct {
	Item Item
	Err  error
}

func (p Problem) String() string { return fmt.Sprintf("%s: %s", p.Item, p.Err) }

// A Reconciler is the reconciler for items: it adds the wanted ones and removes the rest of its own.
type Reconciler struct {
	Config
	woken    chan struct{} // cap 1
	bequests chan chan<- error

	// The following fields belong to Run.
	put  []Item // the added items, in the order of adding
	news bool   // the problems have changed
	// restored is when the restoration of each item was last logged.
	restored map[string]time.Time

	mu       sync.Mutex
	problems map[string]Problem // by item
	tried    map[string]bool    // keys are the items that were wanted last
	added    []Item             // a copy of put
}

// NewReconciler returns a Keeper with no items. It starts nothing; call Run.
func NewReconciler(c Config) *Reconciler {
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	return &Reconciler{Config: c, woken: make(chan struct{}, 1), bequests: make(chan chan<- error), problems: map[string]Problem{}, restored: map[string]time.Time{}}
}

// Look tells the Keeper that the wanted items may have changed. It never blocks, and does nothing
// on a nil Keeper.
func (k *Reconciler) Look() {
	if k == nil {
		return
	}
	wait.Notify(k.woken)
}

// Run reconciles until ctx ends, and then removes all items that it added.
func (k *Reconciler) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wanted, more := k.Wanted()
		k.inherit()
		k.keep()
		began := time.Now()
		k.reconcile(wanted)
		timer.Stop()
		if more || len(wanted)+len(k.put) > 0 {
			timer.Reset(max(wait.UntilAligned(pollInterval), shareOfTime*time.Since(began)))
		}
		select {
		case <-ctx.Done():
			return k.end()
		case result := <-k.bequests:
			k.bequeath(ctx, result)
			return k.end()
		case <-k.woken:
		case <-timer.C:
		}
	}
}

// end removes all items, with retries.
func (k *Reconciler) end() error {
	for range 3 {
		if k.reconcile(nil); len(k.put) == 0 {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("cannot remove %s", k.put[0])
}

// reconcile removes the unwanted items in reverse order, and adds the missing ones.
func (k *Reconciler) reconcile(wanted []Item) {
	want := make(map[string]bool, len(wanted))
	for _, i := range wanted {
		want[i.String()] = i.Barred == nil
	}
	had := make(map[string]bool, len(k.put))
	for _, i := range slices.Backward(slices.Clone(k.put)) {
		if name := i.String(); want[name] || !k.remove(i) {
			had[name] = true
		}
	}
	k.put = slices.DeleteFunc(k.put, func(i Item) bool { return !had[i.String()] })
	missing, err := k.Kernel.Missing(wanted)
	k.note(Item{}, err)
	absent := make(map[string]bool, len(missing))
	for _, i := range missing {
		absent[i.String()] = true
	}
	for _, i := range wanted {
		name := i.String()
		if i.Barred != nil {
			if !had[name] {
				k.note(i, i.Barred)
			}
			continue
		}
		there := err != nil || !absent[name] // add nothing if the check failed
		if !there && !(had[name] && i.once()) {
			there = k.add(i, had[name])
		}
		if there && !had[name] && err == nil {
			had[name] = true
			k.put = append(k.put, i)
		}
	}
	maps.DeleteFunc(k.restored, func(name string, _ time.Time) bool { return !had[name] })
	k.forget(func(name string) bool {
		_, listed := want[name]
		return listed || had[name] || name == Item{}.String()
	})
	if k.news {
		k.news = false
		k.Told(k.Problems())
	}
	k.mu.Lock()
	others := !maps.Equal(k.tried, want)
	k.tried, k.added = want, slices.Clone(k.put)
	k.mu.Unlock()
	if others {
		k.Looked()
	}
}

// Tried reports whether the Keeper has processed a wanted item: it is in the kernel, or is one of
// the Problems.
func (k *Reconciler) Tried(i Item) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, tried := k.tried[i.String()]
	return tried
}

// add reports whether the Keeper now owns the item in the kernel. had means that it did before.
func (k *Reconciler) add(i Item, had bool) bool {
	err := k.Kernel.Add(i)
	switch {
	case err == nil && had:
		if name := i.String(); time.Since(k.restored[name]) >= remind {
			k.restored[name] = time.Now()
			k.Log.Warn("restored a route, rule or address that was removed by another program or with its interface", "item", name)
		}
	case err == nil:
		k.tell("added", i)
	case errors.Is(err, ErrExists) && (had || !i.inTheWay()):
		err = nil
	case errors.Is(err, ErrExists) && i.Address != nil:
		k.note(i, nil) // the machine already has the address, and keeps it
		return false
	case errors.Is(err, ErrExists):
		err = fmt.Errorf("another route to this destination exists, and the configuration says add: %w", err)
	}
	k.note(i, err)
	return err == nil || had
}

// remove reports whether the item is gone.
func (k *Reconciler) remove(i Item) bool {
	err := k.Kernel.Remove(i)
	if err == nil {
		k.tell("removed", i)
	}
	if errors.Is(err, ErrGone) {
		err = nil
	}
	k.note(i, err)
	return err == nil
}

func (k *Reconciler) tell(what string, i Item) {
	about := []any{"item", i.String()}
	if i.Owner != "" {
		about = append(about, "instance", i.Owner)
	}
	k.Log.Info(what, about...)
}

// note records the error of an item, or nil, and logs changes.
func (k *Reconciler) note(i Item, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	name := i.String()
	switch old, had := k.problems[name]; {
	case err == nil && had:
		delete(k.problems, name)
		k.news = true
		k.Log.Info("problem with a route, rule or address is resolved", "item", name)
	case err != nil && (!had || old.Err.Error() != err.Error()):
		k.problems[name] = Problem{i, err}
		k.news = true
		k.Log.Error("cannot change a route, rule or address in the kernel", "item", name, "reason", err)
	}
}

// forget forgets the problems of items that are not kept.
func (k *Reconciler) forget(kept func(name string) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.problems, func(name string, _ Problem) bool {
		k.news = k.news || !kept(name)
		return !kept(name)
	})
}

// Problems returns the current problems, ordered by item.
func (k *Reconciler) Problems() []Problem {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var out []Problem
	for _, name := range slices.Sorted(maps.Keys(k.problems)) {
		out = append(out, k.problems[name])
	}
	return out
}
