package configfile

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// MigratedPath is the file that "raftvip migrate" writes. It includes DefaultConfigPath and
// keepalived's file, so that neither needs an edit.
const MigratedPath = "/etc/raftvip/migrated.conf"

// Root is where DefaultPath looks. The tests of commands change it, so that they read no file of their machine.
var Root = "/"

// DefaultPath returns the file that is read if no flag names one.
func DefaultPath() string {
	migrated := filepath.Join(Root, MigratedPath)
	if _, err := os.Stat(migrated); err == nil {
		return migrated
	}
	return filepath.Join(Root, DefaultConfigPath)
}

// Migrated reports whether a configuration came from "raftvip migrate".
func Migrated(c *config.Config) bool { return len(c.Files) > 0 && c.Files[0] == MigratedPath }

// StageIn returns the stage that a migrated node must have in a cluster. Stages are derived and
// never stored, so a restart cannot get them wrong. joining says that a machine has been admitted
// and does not vote yet: it waits for the addresses to leave its keepalived.
func StageIn(s *state.State, c *config.Config, joining bool) config.Stage {
	own := c.InstancesByName()
	staged := slices.DeleteFunc(slices.Clone(s.Instances), func(in state.Instance) bool { return own[in.Name] == nil || !c.Staged(own[in.Name]) })
	switch {
	case !s.Founded():
		return config.StageBeside
	case len(staged) == 0, slices.ContainsFunc(staged, func(in state.Instance) bool { return in.VRRP == "" }):
		return config.StageDone
	case c.Stage == config.StageHandBack:
		return config.StageHandBack
	case joining:
		return config.StageTakeOver
	}
	return config.StageBeside
}

// Staged returns the configuration in force as it reads at another stage. Edits that have not been
// reloaded stay out of it.
func (f *File) Staged(stage config.Stage) (Reading, error) {
	f.mu.Lock()
	read := f.read
	f.mu.Unlock()
	c, err := f.replayed(read, stage)
	return Reading{Config: c, Path: read.Path, of: read}, err
}

// Restage changes the stage on this node only. It must not run during a reload.
func (f *File) Restage(stage config.Stage) error {
	r, err := f.Staged(stage)
	if err != nil {
		return err
	}
	f.mu.Lock()
	f.config = r.Config
	f.mu.Unlock()
	f.taken(r)
	return nil
}
