package check

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"

	"github.com/raftvip/raftvip/internal/config"
)

// A tracker names a process or file that is watched, as opposed to a script run at intervals.
type tracker struct{ kind, name string }

// usedTrackers returns the trackers that some instance refers to, with their configuration blocks.
// Positions are cleared, so that a block that only moved in the file compares equal.
func usedTrackers(c *config.Config) map[tracker]any {
	used := make(map[tracker]any)
	for _, in := range c.Instances {
		for _, t := range in.TrackFiles {
			for _, f := range c.TrackedFiles {
				if f.Name == t.Name {
					block := *f
					block.Pos = config.Pos{}
					used[tracker{KindFile, f.Name}] = block
				}
			}
		}
		for _, t := range in.TrackProcesses {
			for _, p := range c.Processes {
				if p.Name == t.Name {
					block := *p
					block.Pos = config.Pos{}
					used[tracker{KindProcess, p.Name}] = block
				}
			}
		}
	}
	return used
}

// followers are the goroutines that follow trackers. All fields belong to Checks.Run.
type followers struct {
	checks  *Checks
	wg      sync.WaitGroup
	running map[tracker]follower
}

type follower struct {
	block any
	stop  context.CancelFunc
}

// set starts watching the trackers in use and stops the rest. A tracker whose block has changed is
// restarted and keeps its state until it has a new one.
func (f *followers) set(ctx context.Context, used map[tracker]any) {
	for t, running := range f.running {
		if !reflect.DeepEqual(running.block, used[t]) {
			running.stop()
			delete(f.running, t)
		}
	}
	for t, block := range used {
		if _, exists := f.running[t]; exists {
			continue
		}
		fctx, stop := context.WithCancel(ctx)
		f.running[t] = follower{block, stop}
		begun := f.checks.reported(t)
		publish := func(s status) { f.checks.setTracker(fctx, t, s) }
		f.wg.Go(func() {
			switch block := block.(type) {
			case config.Process:
				followProcess(fctx, &block, f.checks.processes, f.checks.log, publish)
			case config.File:
				if block.Init && !begun && !f.checks.keeps(block.Name) {
					initFile(&block, f.checks.log)
				}
				followFile(fctx, &block, f.checks.log, publish)
			}
		})
	}
}

// stop ends all and waits for them.
func (f *followers) stop() {
	for _, running := range f.running {
		running.stop()
	}
	f.wg.Wait()
}

// keeps reports whether another program has initialised a tracked file.
func (k *Checks) keeps(name string) bool {
	return k.kept != nil && slices.ContainsFunc(k.kept.TrackedFiles, func(f *config.File) bool { return f.Name == name })
}

// reported says whether the tracker has a state, from before a reload.
func (k *Checks) reported(t tracker) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, ok := k.trackers[t]
	return ok
}

// setTracker stores the state of a tracker. ctx is the context of the goroutine that watches it.
func (k *Checks) setTracker(ctx context.Context, t tracker, s status) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if ctx.Err() != nil || usedTrackers(k.config)[t] == nil {
		return
	}
	k.trackers[t] = s
	k.refresh()
}

// dropTrackers forgets the states of trackers that are no longer used. k.mu is held.
func (k *Checks) dropTrackers() {
	used := usedTrackers(k.config)
	maps.DeleteFunc(k.trackers, func(t tracker, _ status) bool { return used[t] == nil })
}
