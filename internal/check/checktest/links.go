// Package checktest provides fakes for tests that use package check.
package checktest

import (
	"context"
	"maps"
	"sync"
)

// FakeLinks is a check.LinkSource for tests, changed by Set and Remove. The zero value
// has no interfaces.
type FakeLinks struct {
	mu      sync.Mutex
	up      map[string]bool
	changed chan struct{} // closed and replaced at each change
}

// NewFakeLinks returns a source in which the given interfaces are up.
func NewFakeLinks(up ...string) *FakeLinks {
	f := &FakeLinks{}
	for _, name := range up {
		f.Set(name, true)
	}
	return f
}

// Set makes the interface exist and be up or down.
func (f *FakeLinks) Set(name string, up bool) {
	f.change(func() {
		if f.up == nil {
			f.up = make(map[string]bool)
		}
		f.up[name] = up
	})
}

// Remove makes the interface not exist.
func (f *FakeLinks) Remove(name string) { f.change(func() { delete(f.up, name) }) }

func (f *FakeLinks) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
}

// Watch implements check.LinkSource.
func (f *FakeLinks) Watch(ctx context.Context, report func(up map[string]bool)) error {
	for {
		f.mu.Lock()
		up := maps.Clone(f.up)
		if f.changed == nil {
			f.changed = make(chan struct{})
		}
		changed := f.changed
		f.mu.Unlock()
		report(up)
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}
