package configfile

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

// drift is the comparison of the file with the cluster. It has its own lock, because the ownership
// loops take File.mu.
type drift struct {
	last atomic.Pointer[[]string]
	// onlyInFile has the first addresses of the file that the cluster lacks.
	onlyInFile atomic.Pointer[[]netip.Addr]
	// ahead is set while the differences come from an edit of the file.
	ahead atomic.Bool

	mu    sync.Mutex
	cache placement.Drift
	// instances, config and lacking are from the last call of noteOnlyInFile.
	instances []state.Instance
	config    *config.Config
	lacking   []netip.Addr
}

// Drift compares the file with the cluster now, and lists the differences.
func (f *File) Drift() (lines []string) {
	if f.cluster == nil {
		return nil
	}
	f.drift.mu.Lock()
	s := f.cluster.State()
	f.mu.Lock()
	c, path, unshared := f.config, f.path, f.read.Unshared
	f.mu.Unlock()
	if s.Founded() && path != "" {
		lines = f.drift.cache.Lines(s, c, placement.HeartbeatOf(c))
	}
	var lacking []netip.Addr
	if len(lines) > 0 {
		lacking = placement.OnlyInFile(s, c)
	}
	f.noteOnlyInFile(s, c, lacking)
	migrating := Migrated(c) && c.Stage.SpeaksVRRP() // each stage reads the file differently
	ahead := (len(lines) > 0 || unshared) && !migrating && f.aheadOfCluster(c, unshared)
	same := f.drift.ahead.Swap(ahead) == ahead && slices.Equal(f.LastDrift(), lines)
	f.drift.last.Store(new(lines))
	f.drift.mu.Unlock()
	if !same {
		f.Changed.Notify()
	}
	return lines
}

// noteOnlyInFile takes the addresses of the configuration in force that the cluster lacks. A removal
// needs only the consent of the file on disk, so that file says whether they are still wanted.
func (f *File) noteOnlyInFile(s *state.State, c *config.Config, lacking []netip.Addr) {
	unchanged := placement.Same(s.Instances, f.drift.instances) && c == f.drift.config && slices.Equal(lacking, f.drift.lacking)
	if unchanged {
		return
	}
	f.drift.instances, f.drift.config, f.drift.lacking = s.Instances, c, lacking
	if len(lacking) > 0 {
		if r, ok := f.usableOnDisk(c.Stage); ok {
			lacking = placement.OnlyInFile(s, r.Config)
		}
	}
	f.drift.onlyInFile.Store(&lacking)
}

// LastDrift returns the last result of Drift, which Follow keeps up to date. It never waits for a
// comparison.
func (f *File) LastDrift() []string {
	if lines := f.drift.last.Load(); lines != nil {
		return *lines
	}
	return nil
}

// OnlyInFile returns the first addresses of the file that the cluster lacked at the last Drift.
func (f *File) OnlyInFile() []netip.Addr {
	if addresses := f.drift.onlyInFile.Load(); addresses != nil {
		return *addresses
	}
	return nil
}
