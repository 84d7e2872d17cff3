package hook

import (
	"slices"

	"github.com/raftvip/raftvip/internal/config"
)

// A Release says how far this node has come with giving up what its commands for MASTER have taken.
// That of a group is the lowest of its subjects.
type Release int

// The stages of a release.
const (
	// Pending means that the commands of a state other than MASTER have not ended since the last MASTER, or since the start.
	Pending Release = iota
	// Doubtful means that one of them has failed, or that the state has none.
	Doubtful
	Released
)

// CanRelease reports whether there is a command with which a master gives something up.
func CanRelease(h config.Hooks) bool { return mayRelease(h, Unknown, true) }

// Release returns that of an ownership group, by name.
func (h *Hooks) Release(group string) Release {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all []Release
	for _, f := range h.followers {
		f.mu.Lock()
		// The first hooks after a start can run before the node knows their group.
		if inGroup := f.now.OwnedBy == group || f.now.Provisional; inGroup && CanRelease(f.now.Hooks) {
			all = append(all, f.release)
		}
		f.mu.Unlock()
	}
	if len(all) == 0 {
		return Pending
	}
	return slices.Min(all)
}

// noteRelease records that the commands for MASTER begin, or that those of another state have ended.
func (f *follower) noteRelease(now Present) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch hasCommands := len(due(done{}, now)) > 0; {
	case now.State == Master:
		f.release = Pending
	case now.State == Unknown:
	case now.State == Stop && !hasCommands: // a restarted daemon will run notify_backup
	case hasCommands && f.progress.of.is(now) && len(f.progress.failures) == 0:
		f.release = Released
	default:
		f.release = Doubtful
	}
}
