package check

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/wait"
)

// A ProcessSource counts processes.
type ProcessSource interface {
	// Watch calls report with the number of processes that p describes, soon after the
	// start and after each change, until ctx ends; then it returns nil. It never calls
	// report from two goroutines. An error means that it cannot go on.
	Watch(ctx context.Context, p *config.Process, report func(count int)) error
}

// A quorum turns numbers of processes into the state of a tracker: a change counts when it
// has lasted for fork_delay or terminate_delay.
type quorum struct {
	block *config.Process
	known bool
	ok    bool
	count int
	due   time.Time // when ok changes if the count stays the same; zero for never
}

// record stores the current number of processes.
func (q *quorum) record(now time.Time, count int) {
	delay := q.block.ForkDelay
	if count < q.count {
		delay = q.block.TerminateDelay
	}
	q.count = count
	ok := count >= q.block.Quorum && (q.block.QuorumMax < 0 || count <= q.block.QuorumMax)
	switch {
	case !q.known:
		q.known, q.ok = true, ok
	case ok == q.ok:
		q.due = time.Time{}
	case q.due.IsZero():
		q.due = now.Add(delay)
		q.settle(now)
	}
}

// settle applies a change whose delay has passed.
func (q *quorum) settle(now time.Time) {
	if !q.due.IsZero() && !now.Before(q.due) {
		q.ok, q.due = !q.ok, time.Time{}
	}
}

// detail continues "process NAME".
func (q *quorum) detail() string {
	least, most := q.block.Quorum, q.block.QuorumMax
	switch {
	case q.ok && most == 0:
		return "is not running"
	case q.ok:
		return "is running"
	case q.count < least && q.count == 0:
		return "is not running"
	case q.count < least:
		return fmt.Sprintf("is running %d times, at least %d needed", q.count, least)
	case most == 0:
		return "is running, and must not"
	case most > 0 && q.count > most:
		return fmt.Sprintf("is running %d times, at most %d allowed", q.count, most)
	}
	return "has recovered, waiting for the delay to pass"
}

// ProcessNow counts the processes of a block once. detail continues "process NAME".
func ProcessNow(block *config.Process) (ok bool, detail string, _ error) {
	q := quorum{block: block}
	_, err := scanProcesses(block, func(count int) { q.record(time.Time{}, count) })
	return q.ok, q.detail(), err
}

// followProcess publishes the state of a vrrp_track_process block until ctx ends.
func followProcess(ctx context.Context, block *config.Process, source ProcessSource, log *slog.Logger, publish func(status)) {
	type result struct {
		count int
		err   error
	}
	results := make(chan result)
	var wg sync.WaitGroup
	defer wg.Wait()
	send := func(s result) {
		select {
		case results <- s:
		case <-ctx.Done():
		}
	}
	wg.Go(func() {
		for ctx.Err() == nil {
			if err := source.Watch(ctx, block, func(count int) { send(result{count: count}) }); err != nil {
				send(result{err: err})
			}
			_ = wait.Sleep(ctx, resubscribeDelay) // the loop tests ctx
		}
	})

	q := quorum{block: block}
	state := status{}
	settle := time.NewTimer(0)
	settle.Stop()
	defer settle.Stop()
	for {
		last := state
		select {
		case <-ctx.Done():
			return
		case s := <-results:
			if s.err != nil {
				// A failure to count processes says nothing about the service.
				if state.stale == "" {
					log.Warn(fmt.Sprintf("cannot watch tracked process %s; keeping its last state", block.Name), "process", block.Name, "error", s.err)
				}
				if state.stale = "cannot be watched: " + s.err.Error(); state.known {
					publish(state)
				}
				continue
			}
			state.stale = ""
			q.record(time.Now(), s.count)
		case <-settle.C:
			q.settle(time.Now())
		}
		settle.Stop()
		if !q.due.IsZero() {
			settle.Reset(time.Until(q.due))
		}
		if !state.known || state.ok != q.ok {
			state.since = time.Now().Round(0)
			level, word := slog.LevelInfo, "gained"
			if !q.ok {
				level, word = slog.LevelWarn, "lost"
			}
			log.Log(ctx, level, fmt.Sprintf("Quorum %s for tracked process %s", word, block.Name), "process", block.Name, "count", q.count)
		}
		state.known, state.ok, state.detail = true, q.ok, q.detail()
		if state != last {
			publish(state)
		}
	}
}
