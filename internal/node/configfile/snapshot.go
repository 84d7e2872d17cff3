package configfile

import (
	"io/fs"
	"maps"
	"path/filepath"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A Snapshot is a copy of the file and its includes from which a configuration was loaded.
type Snapshot struct {
	Path  string              `json:"path"`
	At    time.Time           `json:"at"` // when it first took effect
	Files map[string]string   `json:"files"`
	Globs map[string][]string `json:"globs,omitempty"` // patterns of includes
	// Unshared is set if the text took effect on this node before the cluster had accepted it.
	Unshared bool `json:"unshared,omitempty"`
}

func (s Snapshot) same(o Snapshot) bool {
	return s.Path == o.Path && maps.Equal(s.Files, o.Files)
}

// A recorder reads the machine's files and notes what they are.
type recorder struct {
	syntax.FileSystem
	Snapshot
}

func newRecorder(files syntax.FileSystem, path string) *recorder {
	return &recorder{files, Snapshot{Path: path, At: time.Now().Round(time.Second), Files: map[string]string{}, Globs: map[string][]string{}}}
}

func (r *recorder) ReadFile(name string) ([]byte, error) {
	b, err := r.FileSystem.ReadFile(name)
	if err == nil {
		r.Files[name] = string(b)
	}
	return b, err
}

func (r *recorder) Glob(pattern string) ([]string, error) {
	names, err := r.FileSystem.Glob(pattern)
	if err == nil {
		r.Globs[pattern] = names
	}
	return names, err
}

// replayed loads the configuration of a snapshot.
func (f *File) replayed(s Snapshot, stage config.Stage) (*config.Config, error) {
	options := f.settings.options()
	options.FS, options.MayCome, options.Stage = replay{s}, true, stage
	c, diags := config.Load(s.Path, options)
	if c == nil {
		return nil, &ConfigError{s.Path, diags}
	}
	return f.settings.override(c), nil
}

// replay is a file system that serves only the files of a snapshot.
type replay struct{ Snapshot }

func (r replay) ReadFile(name string) ([]byte, error) {
	text, ok := r.Files[name]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return []byte(text), nil
}

func (r replay) Stat(name string) (fs.FileInfo, error) {
	text, ok := r.Files[name]
	if !ok {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return kept{filepath.Base(name), int64(len(text))}, nil
}

func (r replay) Glob(pattern string) ([]string, error) { return r.Globs[pattern], nil }

// kept describes a file of a snapshot.
type kept struct {
	name string
	size int64
}

func (k kept) Name() string     { return k.name }
func (k kept) Size() int64      { return k.size }
func (kept) Mode() fs.FileMode  { return 0o600 }
func (kept) ModTime() time.Time { return time.Time{} }
func (kept) IsDir() bool        { return false }
func (kept) Sys() any           { return nil }
