package wait

import (
	"sync"
	"time"
)

// A Background runs a job, such as saving a file, for a caller that must not be held up by it.
// Requests that arrive during a run are combined into one further run. The zero value is ready.
type Background struct {
	mu   sync.Mutex
	next func() error
	idle chan struct{} // closed when the goroutine ends; nil if none runs
	err  error
}

// Start runs job after the present run, in place of any job that is still waiting.
func (b *Background) Start(job func() error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next = job
	if b.idle == nil {
		b.idle = make(chan struct{})
		go b.run()
	}
}

func (b *Background) run() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.next != nil {
		job := b.next
		b.next = nil
		b.mu.Unlock()
		err := job()
		b.mu.Lock()
		b.err = err
	}
	close(b.idle)
	b.idle = nil
}

// Wait waits for all runs, but at most for limit, because a write to a hung disk cannot be
// interrupted. It returns the error of the last run that has ended.
func (b *Background) Wait(limit time.Duration) error {
	b.mu.Lock()
	idle := b.idle
	b.mu.Unlock()
	if idle != nil && limit > 0 {
		select {
		case <-idle:
		case <-time.After(limit):
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.err
}
