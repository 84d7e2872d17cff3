// Package configfile owns this node's configuration file while the daemon runs.
//
// It loads the file, keeps the last good configuration for a start with a broken file, reports how
// the file differs from the cluster, and proposes the cluster-wide part on a reload.
package configfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// Defaults of the global flags.
const (
	DefaultConfigPath = "/etc/raftvip/raftvip.conf"
	DefaultDataDir    = "/var/lib/raftvip"
	DefaultSocket     = "/run/raftvip/raftvip.sock"
)

// Settings say which configuration a daemon or command uses. Empty strings mean
// that neither a flag nor the environment named one.
type Settings struct {
	ConfigPath string
	ConfigID   string // selects @id lines; empty for the host name
	// AllIncludes: a missing include is an error.
	AllIncludes bool
	DataDir     string
	Socket      string
	// Witness: the node never owns, so that its machine need not have what the file names.
	Witness bool
	// Program is the version of raftvip.
	Program string
	// Stage is the step of a migration at which the file is read.
	Stage config.Stage
	// Files, if not nil, replaces this machine's files and the checks against this machine.
	Files *config.Options
}

// A ConfigError lists all errors of a configuration file.
type ConfigError struct {
	Path        string
	Diagnostics []config.Diagnostic
}

func (e *ConfigError) Error() string {
	var lines []string
	for _, d := range e.Diagnostics {
		if d.Severity == config.SeverityError {
			lines = append(lines, d.String())
		}
	}
	return strings.Join(lines, "\n")
}

// LoadConfig reads the node's configuration. No file at the default path is the
// default configuration, and its path is empty.
func (s Settings) LoadConfig() (c *config.Config, path string, err error) {
	c, path, _, err = s.load(false)
	return c, path, err
}

// LoadIncomplete is LoadConfig that accepts missing scripts, files and interfaces, as the daemon does.
func (s Settings) LoadIncomplete() (*config.Config, error) {
	c, _, _, err := s.load(true)
	return c, err
}

func (s Settings) options() config.Options {
	o := config.System(config.Options{FS: syntax.OS()})
	if s.Files != nil {
		o = *s.Files
	}
	o.ConfigID, o.AllIncludes, o.Witness, o.Stage = s.ConfigID, s.AllIncludes, s.Witness, s.Stage
	return o
}

// load is LoadConfig that also returns the files read. With mayCome, items that the machine lacks
// are not errors.
func (s Settings) load(mayCome bool) (c *config.Config, path string, read Snapshot, err error) {
	path = s.ConfigPath
	if path == "" {
		path = DefaultPath()
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			host, err := os.Hostname()
			if err != nil {
				return nil, "", read, fmt.Errorf("read host name: %w", err)
			}
			return s.override(config.Default(host)), "", read, nil
		}
	}
	options := s.options()
	files := newRecorder(options.FS, path)
	options.FS, options.MayCome = files, mayCome
	c, diags := config.Load(path, options)
	if config.HasErrors(diags) || c == nil {
		return nil, path, read, api.WithHint(&ConfigError{path, diags}, fmt.Sprintf("check the file with: raftvip check-config %s", path))
	}
	return s.override(c), path, files.Snapshot, nil
}

// Raft returns the raft block, even if the file has errors elsewhere.
func (s Settings) Raft() config.Raft {
	if c, _, err := s.LoadConfig(); err == nil {
		return c.Raft
	}
	return s.bare().Raft
}

// bare returns the configuration of a node whose file is unusable: the raft block, if that is
// valid, and no instances.
func (s Settings) bare() *config.Config {
	host, _ := os.Hostname() // without a host name, the file has to name the node
	c := config.Default(host)
	if r, ok := config.LoadRaft(cmp.Or(s.ConfigPath, DefaultPath()), s.options()); ok {
		c.Raft = r
	}
	return s.override(c)
}

func (s Settings) override(c *config.Config) *config.Config {
	if s.DataDir != "" {
		c.Raft.DataDir = s.DataDir
	}
	if s.Socket != "" {
		c.Raft.Socket = s.Socket
	}
	if c.Raft.DataDir == "" {
		c.Raft.DataDir = DefaultDataDir
	}
	if c.Raft.Socket == "" {
		c.Raft.Socket = DefaultSocket
	}
	return c
}
