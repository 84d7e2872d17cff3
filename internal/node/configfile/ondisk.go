package configfile

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/placement"
)

// maxDrift limits the differences reported to raftvip doctor.
const maxDrift = 10

// OnDisk inspects the file as the next reload or start would read it.
func (f *File) OnDisk(s Settings) *doctor.File {
	s.Stage = f.Config().Stage
	c, path, err := s.LoadConfig()
	out := &doctor.File{Path: display.Clean(path)}
	if err != nil {
		out.Error, out.Errors = display.Clean(err.Error()), 1
		if bad, ok := errors.AsType[*ConfigError](err); ok {
			lines := strings.Split(bad.Error(), "\n")
			out.Error, out.Errors = display.Clean(lines[0]), len(lines)
		}
	} else {
		out.Unread = !reflect.DeepEqual(c, f.Config().Under(state.Settings{}))
	}
	for _, text := range f.Drift() {
		if len(out.Drift) < maxDrift {
			out.Drift = append(out.Drift, display.Clean(text))
		}
	}
	return out
}

// Filed returns the addresses that the file on disk gives to the cluster. If it has errors, the
// configuration in force counts.
func (f *File) Filed() []netip.Addr {
	c := f.Config()
	if r, err := f.Read(); err == nil {
		c = r.Config
	}
	return (&state.State{Instances: placement.InstancesOf(c)}).VirtualAddresses()
}

// Snapshot returns the paths of the configuration in force, the main file first, and their content.
func (f *File) Snapshot() (paths []string, read Snapshot) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.config.Files, f.read
}
