package route

import (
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

// look is how often it is looked whether all is there. On a router that has all routes of the
// Internet the kernel takes long to find ours: shareOfTime bounds what that costs.
const (
	look        = time.Second
	shareOfTime = 50
	// remind is the time between two lines in the log about an item that others remove again
	// and again.
	remind = time.Minute
)

// Config is what a Keeper goes by.
type Config struct {
	Kernel Kernel
	// Wanted returns what is to be there, in that order: a route comes after the addresses
	// that it needs. more: other items may be wanted later without a call of Look.
	Wanted func() (items []Item, more bool)
	// Told is called when there are other Problems than before.
	Told func([]Problem)
	// Looked is called when other items than before have been Tried.
	Looked func()
	Log    *slog.Logger
}

// A Problem is an item that cannot be put there, or taken away.
type Problem struct {
	Item Item
	Err  error
}

func (p Problem) String() string { return fmt.Sprintf("%s: %s", p.Item, p.Err) }

// A Keeper has the kernel have what is wanted, for as long as it is.
type Keeper struct {
	Config
	woken chan struct{} // cap 1

	// What follows belongs to Run.
	put  []Item // in the order in which they were
	news bool   // there are other problems
	// restored is when it was last said that an item was put back.
	restored map[string]time.Time

	mu       sync.Mutex
	problems map[string]Problem // by item
	tried    map[string]bool    // keys are the items that were wanted last
}

// NewKeeper returns a Keeper that has put nothing there. It starts nothing.
func NewKeeper(c Config) *Keeper {
	return &Keeper{Config: c, woken: make(chan struct{}, 1), problems: map[string]Problem{}, restored: map[string]time.Time{}}
}

// Look says that something else may be wanted. It never blocks. A nil Keeper has nothing to
// look at.
func (k *Keeper) Look() {
	if k == nil {
		return
	}
	select {
	case k.woken <- struct{}{}:
	default: // it has not looked since the last one
	}
}

// Run works until ctx ends, and then removes everything.
func (k *Keeper) Run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		wanted, more := k.Wanted()
		began := time.Now()
		k.bring(wanted)
		timer.Stop()
		if more || len(wanted)+len(k.put) > 0 {
			timer.Reset(max(wait.UntilAligned(look), shareOfTime*time.Since(began)))
		}
		select {
		case <-ctx.Done():
			return k.end()
		case <-k.woken:
		case <-timer.C:
		}
	}
}

// end removes everything, and tries again what fails.
func (k *Keeper) end() error {
	for range 3 {
		if k.bring(nil); len(k.put) == 0 {
			return nil
		}
		time.Sleep(10 * time.Millisecond)
	}
	return fmt.Errorf("still there: %s", k.put[0])
}

// bring removes what is not wanted any more, the last first, and adds what is missing.
func (k *Keeper) bring(wanted []Item) {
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
		there := err != nil || !absent[name] // where nothing is known, nothing is done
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
	k.tried = want
	k.mu.Unlock()
	if others {
		k.Looked()
	}
}

// Tried tells whether an item is wanted and there, or one of the Problems.
func (k *Keeper) Tried(i Item) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, tried := k.tried[i.String()]
	return tried
}

// add reports whether the item is there by our hand. had: it was.
func (k *Keeper) add(i Item, had bool) bool {
	err := k.Kernel.Add(i)
	switch {
	case err == nil && had:
		if name := i.String(); time.Since(k.restored[name]) >= remind {
			k.restored[name] = time.Now()
			k.Log.Warn("put back what was removed by others or with its interface", "item", name)
		}
	case err == nil:
		k.tell("added", i)
	case errors.Is(err, ErrExists) && (had || !i.inTheWay()):
		err = nil
	case errors.Is(err, ErrExists) && i.Address != nil:
		k.note(i, nil) // the machine has it without us, and keeps it
		return false
	case errors.Is(err, ErrExists):
		err = fmt.Errorf("there is another route to it, and the line says add: %w", err)
	}
	k.note(i, err)
	return err == nil || had
}

// remove reports whether the item is gone.
func (k *Keeper) remove(i Item) bool {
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

func (k *Keeper) tell(what string, i Item) {
	about := []any{"item", i.String()}
	if i.Owner != "" {
		about = append(about, "instance", i.Owner)
	}
	k.Log.Info(what, about...)
}

// note keeps what is wrong with an item, nil for nothing, and logs changes.
func (k *Keeper) note(i Item, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	name := i.String()
	switch old, had := k.problems[name]; {
	case err == nil && had:
		delete(k.problems, name)
		k.news = true
		k.Log.Info("works again", "item", name)
	case err != nil && (!had || old.Err.Error() != err.Error()):
		k.problems[name] = Problem{i, err}
		k.news = true
		k.Log.Error("cannot be changed on the kernel", "item", name, "reason", err)
	}
}

// forget forgets the problems of items that are not kept.
func (k *Keeper) forget(kept func(name string) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.problems, func(name string, _ Problem) bool {
		k.news = k.news || !kept(name)
		return !kept(name)
	})
}

// Problems are those of now, ordered by item.
func (k *Keeper) Problems() []Problem {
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
