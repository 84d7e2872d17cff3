package hook

import "time"

// A Stage says whether this node's hooks may be changing where the network delivers an ownership group.
// The stage of a group is the highest of its subjects.
type Stage int

// The stages. A command that may never end counts as ended.
const (
	// Idle means that no subject is MASTER, and that all commands have ended.
	Idle Stage = iota
	// Claimed means that the commands for MASTER have ended, or that there are none.
	Claimed
	// Releasing means that a subject is not MASTER, and that some command has not ended.
	Releasing
	// Claiming means that a command for MASTER is due or will be retried, or that one runs, even of an earlier state.
	Claiming
)

// Stage returns the stage of an ownership group, by name.
func (h *Hooks) Stage(group string) (stage Stage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		stage = max(stage, f.stageIn(group))
	}
	return stage
}

// LastClaim returns when a group's last command for MASTER began and ended. Both are zero unless this node is MASTER.
func (h *Hooks) LastClaim(group string) (began, ended time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		if f.now.OwnedBy == group && f.now.State == Master {
			began, ended = later(began, f.progress.began), later(ended, f.progress.ended)
		}
		f.mu.Unlock()
	}
	return began, ended
}

// IsMaster reports whether this node is MASTER of a subject.
func (h *Hooks) IsMaster(s Subject) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.followers[s] != nil && h.followers[s].present().State == Master
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (f *follower) stageIn(group string) Stage {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := f.progress
	claimIsDue := f.now.State == Master && !p.complete && !p.endless
	earlierClaimRuns := f.now.State != Master && f.claims > 0
	switch {
	case f.now.OwnedBy != group:
		return Idle
	case claimIsDue, earlierClaimRuns:
		return Claiming
	case f.overtaken > 0:
		return Releasing
	case f.now.State == Master:
		return Claimed
	case f.now.State != Unknown && !p.tried && !p.endless: // a command for BACKUP may keep failing
		return Releasing
	}
	return Idle
}
