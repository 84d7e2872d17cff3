package store

import "sync"

// A batch combines the requests that arrive while an earlier call is in progress. For example, one
// fdatasync serves all callers that wrote before it started.
type batch[T any] struct {
	// do executes the requests. It returns one error for each request, or a single error for all.
	do func([]T) []error

	mu      sync.Mutex
	waiting []asked[T]
	busy    bool
}

type asked[T any] struct {
	what T
	done chan error
	// lead is closed if this caller must execute the next batch.
	lead chan struct{}
}

// add returns when the request has been executed by a call of do that started after add.
func (b *batch[T]) add(what T) error {
	a := asked[T]{what, make(chan error, 1), make(chan struct{})}
	b.mu.Lock()
	b.waiting = append(b.waiting, a)
	if b.busy {
		b.mu.Unlock()
		select {
		case err := <-a.done:
			return err
		case <-a.lead:
		}
		b.mu.Lock()
	}
	b.busy = true
	all := b.waiting
	b.waiting = nil
	b.mu.Unlock()
	b.run(all)
	// The first waiting caller executes the next batch. This caller must not stay to do it, because
	// further requests could keep it busy for ever.
	b.mu.Lock()
	if b.busy = len(b.waiting) > 0; b.busy {
		close(b.waiting[0].lead)
	}
	b.mu.Unlock()
	return <-a.done
}

func (b *batch[T]) run(all []asked[T]) {
	whats := make([]T, len(all))
	for i, a := range all {
		whats[i] = a.what
	}
	errs := b.do(whats)
	for i, a := range all {
		a.done <- errs[min(i, len(errs)-1)]
	}
}
