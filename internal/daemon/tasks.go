package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// A phase says when a task stops. Shutdown stops the phases in this order, and waits for the tasks
// of each before it stops the next.
type phase int

const (
	// phaseOwnership releases and hands over, while everything else still works.
	phaseOwnership phase = iota
	// phaseConnections waits for the connections that drain. What other nodes wait for ends at its start.
	phaseConnections
	// phaseAddresses confirms that the addresses are gone, and runs notify_stop.
	phaseAddresses
	// phaseCluster leaves the cluster and closes the control socket.
	phaseCluster
	phaseCount
)

// A task is a part of the daemon that runs until its context ends.
type task struct {
	name  string
	phase phase
	run   func(context.Context) error
}

// infallible adapts a function that reports no error to a task.
func infallible(run func(context.Context)) func(context.Context) error {
	return func(ctx context.Context) error { run(ctx); return nil }
}

// A supervisor runs tasks and stops them phase by phase.
type supervisor struct {
	phases [phaseCount]struct {
		ctx     context.Context
		cancel  context.CancelFunc
		running sync.WaitGroup
	}

	mu       sync.Mutex
	failures []error
}

// newSupervisor returns a supervisor whose first phase ends with ctx.
func newSupervisor(ctx context.Context) *supervisor {
	s := &supervisor{}
	for i := range s.phases {
		s.phases[i].ctx, s.phases[i].cancel = context.WithCancel(ctx)
		ctx = context.WithoutCancel(ctx)
	}
	return s
}

// context returns the context of a phase's tasks.
func (s *supervisor) context(p phase) context.Context { return s.phases[p].ctx }

// shutDown starts the shutdown.
func (s *supervisor) shutDown() { s.phases[phaseOwnership].cancel() }

// run runs the tasks until the shutdown is over, and returns their errors. A task that returns
// starts the shutdown. stopped is called after each phase's tasks have returned.
func (s *supervisor) run(tasks []task, stopped func(phase)) error {
	for _, t := range tasks {
		s.phases[t.phase].running.Go(func() {
			defer s.shutDown()
			if err := t.run(s.context(t.phase)); err != nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.failures = append(s.failures, fmt.Errorf("%s: %w", t.name, err))
			}
		})
	}
	<-s.context(phaseOwnership).Done()
	for p := range phaseCount {
		s.phases[p].cancel()
		s.phases[p].running.Wait()
		stopped(p)
	}
	return errors.Join(s.failures...)
}
