package configfile

import (
	"errors"
	"reflect"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/placement"
)

// maxDrift limits the differences reported to raftvip doctor.
const maxDrift = 10

// OnDisk inspects the file as the next reload or start would read it.
func (f *File) OnDisk(s Settings) *doctor.File {
	s.Stage = f.Config().Stage
	c, path, read, err := s.load(false)
	out := &doctor.File{Path: display.Clean(path)}
	if err != nil {
		out.Error, out.Errors = display.Clean(err.Error()), 1
		if bad, ok := errors.AsType[*ConfigError](err); ok {
			lines := strings.Split(bad.Error(), "\n")
			out.Error, out.Errors = display.Clean(lines[0]), len(lines)
		}
	} else {
		out.Unread = !reflect.DeepEqual(c, f.Config().Under(state.Settings{}))
		_, inForce := f.Snapshot()
		out.Edited = display.Clean(firstEdited(c.Files, read, inForce))
	}
	for _, text := range f.Drift() {
		if len(out.Drift) < maxDrift {
			out.Drift = append(out.Drift, display.Clean(text))
		}
	}
	return out
}

// firstEdited returns the first of the paths whose text differs between two snapshots, or "".
func firstEdited(paths []string, a, b Snapshot) string {
	for _, path := range paths {
		if a.Files[path] != b.Files[path] {
			return path
		}
	}
	return ""
}

// usableOnDisk reads the file. ok is false if the file has errors, or is empty or missing, as it is for a
// moment while an editor saves it.
func (f *File) usableOnDisk(stage config.Stage) (r Reading, ok bool) {
	r, err := f.readAt(stage)
	return r, err == nil && len(r.Config.Instances) > 0
}

// Filed returns what the file on disk gives to the cluster. The configuration in force counts instead if
// that file is not usable.
func (f *File) Filed() placement.Filed {
	if r, ok := f.usableOnDisk(f.Config().Stage); ok {
		return placement.FiledIn(r.Config, r.Path)
	}
	_, read := f.Snapshot()
	return placement.FiledIn(f.Config(), read.Path)
}

// Snapshot returns the paths of the configuration in force, the main file first, and their content.
func (f *File) Snapshot() (paths []string, read Snapshot) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.config.Files, f.read
}
