package hook

import "github.com/raftvip/raftvip/internal/wait"

// RepeatFailedBackup runs the commands for BACKUP again at once where one has failed, or is about to. It does so once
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

// takeRepetition reports whether RepeatFailedBackup has made the commands of a state due again.
func (f *follower) takeRepetition(now Present) (due bool) {
	f.advance(now, func(p *progress) {
		due = p.repeatsFailure && len(p.failures) > 0
		p.repeatsFailure, p.repeatedFailure = false, p.repeatedFailure || due
	})
	return due
}
