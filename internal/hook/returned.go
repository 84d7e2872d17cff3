package hook

import (
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/wait"
)

// RepeatBackup runs a command for BACKUP again at once if it may have missed a service that has just returned.
// writerDown is when that service went down, or zero if it has no role to lose. RepeatBackup acts once in each
// state, because a command may itself cause the event. It does not block.
func (h *Hooks) RepeatBackup(writerDown time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		switch p := &f.progress; {
		case f.now.State == Fault: // the commands for BACKUP follow when its check passes
			p.awaitDemotion(writerDown, time.Now())
		case f.now.State == Backup && !p.repeated:
			if p.request(writerDown, time.Now()); p.repeats != repeatNone {
				wait.Notify(f.wake)
			}
		}
		f.mu.Unlock()
	}
}

// Demoting reports whether the commands for BACKUP have yet to reach a service that has returned with its role.
func (h *Hooks) Demoting() (some bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		some = some || time.Now().Before(f.progress.demoteBy)
		f.mu.Unlock()
	}
	return some
}

// awaitDemotion notes a returned service if the state began while that was down, and reports whether it did. The wait
// has a limit, because a command may never end.
func (p *progress) awaitDemotion(writerDown, now time.Time) bool {
	missed := !writerDown.IsZero() && !writerDown.After(p.entered) && now.Sub(p.entered) < policy.RestartWithin
	if missed {
		p.demoteBy = writerDown.Add(2 * policy.RestartWithin)
	}
	return missed
}

// A repetition says which commands RepeatBackup has asked for.
type repetition int

const (
	repeatNone repetition = iota
	repeatFailed
	repeatAll
)

// request notes the return of a service. If the state began while that was down, success proves nothing: a script
// can hide its failure, and a database forgets its role in a restart.
func (p *progress) request(writerDown, now time.Time) {
	switch {
	case p.awaitDemotion(writerDown, now):
		p.repeats = repeatAll
	case !p.complete || len(p.failures) > 0:
		p.repeats = max(p.repeats, repeatFailed)
	}
}

// take returns the keywords of the commands that are due again. all are those of the state.
func (p *progress) take(all []call) (keywords []string) {
	switch p.repeats {
	case repeatAll:
		for _, c := range all {
			keywords = append(keywords, c.hook.Keyword)
		}
	case repeatFailed:
		keywords = slices.Collect(maps.Keys(p.failures))
	case repeatNone:
	}
	p.repeats, p.repeated = repeatNone, p.repeated || len(keywords) > 0
	return keywords
}

// takeRepetition returns the keywords of the commands that RepeatBackup has made due again.
func (f *follower) takeRepetition(now Present) (keywords []string) {
	f.advance(now, func(p *progress) { keywords = p.take(due(done{}, now)) })
	return keywords
}
