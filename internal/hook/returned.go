package hook

import (
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// restartWithin is how long after a move a service's return counts as the end of its restart, whose stop waits up to
// 20 s for a provider. A later start ends a copy of the data, which must not begin anew, or is an operator's.
const restartWithin = 25 * time.Second

// RepeatBackup runs a command for BACKUP again at once if it may have missed a service that has just returned.
// writerDown is when that service went down, or zero if it has no role to lose. RepeatBackup acts once in each
// state, because a command may itself cause the event. It does not block.
func (h *Hooks) RepeatBackup(writerDown time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		if p := &f.progress; f.now.State == Backup && !p.repeated {
			if p.request(writerDown, time.Now()); p.repeats != repeatNone {
				wait.Notify(f.wake)
			}
		}
		f.mu.Unlock()
	}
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
	case !writerDown.IsZero() && !writerDown.After(p.entered) && now.Sub(p.entered) < restartWithin:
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
