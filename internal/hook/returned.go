package hook

import (
	"maps"
	"slices"

	"github.com/raftvip/raftvip/internal/wait"
)

// RepeatFailedBackup runs a command for BACKUP again at once if it has failed, or is about to. It does so once
// in each state, because a command may itself cause the event. It does not block.
func (h *Hooks) RepeatFailedBackup() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		if p := &f.progress; f.now.State == Backup && !p.repeatedFailure && (!p.complete || len(p.failures) > 0) {
			p.repeatsFailure = true
			wait.Notify(f.wake)
		}
		f.mu.Unlock()
	}
}

// takeRepetition returns the keywords of the commands that RepeatFailedBackup has made due again.
func (f *follower) takeRepetition(now Present) (keywords []string) {
	f.advance(now, func(p *progress) {
		if p.repeatsFailure {
			keywords = slices.Collect(maps.Keys(p.failures))
		}
		p.repeatsFailure, p.repeatedFailure = false, p.repeatedFailure || len(keywords) > 0
	})
	return keywords
}
