package main

import (
	"context"
	"iter"
	"runtime"
	"sync"
)

// An outcome is what the process of one seed or batch has printed, and how it has ended.
type outcome struct {
	out []byte
	err error
}

// inParallel runs one job on each processor, and yields the outcomes in the order of the jobs. A
// simulation uses a single thread, and its result does not depend on the machine's load. When the
// loop ends, the remaining jobs are cancelled and waited for.
func inParallel(ctx context.Context, jobs []int, run func(ctx context.Context, job int) ([]byte, error)) iter.Seq2[int, outcome] {
	return func(yield func(int, outcome) bool) {
		ctx, cancel := context.WithCancel(ctx)
		var workers sync.WaitGroup
		defer workers.Wait()
		defer cancel()
		todo, outcomes := make(chan int, len(jobs)), make([]chan outcome, len(jobs))
		for i := range jobs {
			todo <- i
			outcomes[i] = make(chan outcome, 1)
		}
		close(todo)
		for range runtime.GOMAXPROCS(0) {
			workers.Go(func() {
				for i := range todo {
					o := outcome{err: ctx.Err()}
					if o.err == nil {
						o.out, o.err = run(ctx, jobs[i])
					}
					outcomes[i] <- o
				}
			})
		}
		for i, job := range jobs {
			if !yield(job, <-outcomes[i]) {
				return
			}
		}
	}
}
