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
		if f.now.mayBeIn(group) && CanRelease(f.now.Hooks) {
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
	case f.overtaken > f.claims: // an earlier release still runs, and the commands of this state are repeated after it
	case now.State == Stop && !hasCommands: // a restarted daemon will run notify_backup
	case hasCommands && f.progress.of.is(now) && len(f.progress.failures) == 0:
		f.release = Released
	default:
		f.release = Doubtful
	}
	if now.State == Master || f.release != Pending {
		f.disks = nil
	}
}

// mayBeIn allows for the first hooks after a start, which can run before the node knows their group.
func (p Present) mayBeIn(group string) bool { return p.OwnedBy == group || p.Provisional }

// noteDisks looks at the mounts before the commands of a pending release. A mount leaves the table when its unmount
// begins, and the disk is written to until that ends.
func (f *follower) noteDisks(now Present) {
	f.mu.Lock()
	releases := now.State != Master && f.release == Pending
	f.mu.Unlock()
	if !releases {
		return
	}
	mounted := f.mounted(now.OwnedBy)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.disks = slices.Compact(slices.Sorted(slices.Values(append(f.disks, mounted...))))
}

// outlivesStop reports whether a stop must not kill the commands of a state.
func (f *follower) outlivesStop(now Present) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return now.Last || len(f.disks) > 0
}

// Unmounting returns the shared disks that the running commands of a group, by name, may not have released yet.
func (h *Hooks) Unmounting(group string) []string {
	return h.unmounting(func(p Present) bool { return p.mayBeIn(group) })
}

func (h *Hooks) unmounting(of func(Present) bool) (disks []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range h.followers {
		f.mu.Lock()
		if of(f.now) {
			disks = append(disks, f.disks...)
		}
		f.mu.Unlock()
	}
	slices.Sort(disks)
	return slices.Compact(disks)
}
