package store

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"sync"

	"github.com/pkg/sftp"

	"github.com/raftvip/raftvip/internal/register"
)

// remoteCells is the directory of the cells, seen through one SFTP connection.
type remoteCells struct {
	files *sftp.Client
	dir   string
	// later runs the clean-up, for which no answer waits. What it fails to remove is harmless.
	later func(func())
	// durable has the names that were read and synced, so that a failover's read waits for no disk.
	durable sync.Map
}

func (r *remoteCells) create(name, value string) (bool, error) {
	draft, err := r.newDraft()
	if err != nil {
		return false, fmt.Errorf("create a file in %s: %w; the user must be able to write there, or name another directory: ssh://USER@HOST/DIR", r.dir, bare(err))
	}
	defer r.later(func() {
		draft.Close()
		r.files.Remove(draft.Name())
	})
	_, err = draft.Write(register.Encode(value))
	if err := cmp.Or(err, draft.Sync()); err != nil {
		return false, fmt.Errorf("write a file in %s: %w; check the server's free space", r.dir, bare(err))
	}
	refused := r.files.Link(draft.Name(), path.Join(r.dir, name))
	if refused == nil {
		return true, r.sync(r.dir)
	}
	// SFTP version 3 has no status for "exists".
	if _, found, err := r.read(name); found || err != nil {
		return false, err
	}
	return false, fmt.Errorf("link a file in %s: %w; the server's file system must support hard links", r.dir, bare(refused))
}

func (r *remoteCells) newDraft() (*sftp.File, error) {
	const flags = os.O_WRONLY | os.O_CREATE | os.O_EXCL
	name := path.Join(r.dir, draftName())
	if f, err := r.files.OpenFile(name, flags); !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	if err := cmp.Or(r.files.MkdirAll(r.dir), r.sync(path.Dir(r.dir))); err != nil {
		return nil, err
	}
	return r.files.OpenFile(name, flags)
}

func (r *remoteCells) read(name string) (string, bool, error) {
	f, err := r.files.Open(path.Join(r.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", false, nil
	}
	if err != nil {
		return "", false, fmt.Errorf("open a file in %s: %w", r.dir, bare(err))
	}
	defer r.later(func() { f.Close() })
	content, err := io.ReadAll(io.LimitReader(f, register.MaxContent+1))
	if err != nil {
		return "", false, fmt.Errorf("read a file in %s: %w", r.dir, bare(err))
	}
	// The cell's creator may have lost its connection between the link and the sync.
	if _, ok := r.durable.Load(name); !ok {
		if err := r.sync(r.dir); err != nil {
			return "", false, err
		}
		r.durable.Store(name, true)
	}
	value, err := register.Decode(content)
	return value, true, err
}

// sync makes the names in a directory survive the server's power loss. The fsync extension takes
// only handles of files, but OpenSSH opens a directory as a file.
func (r *remoteCells) sync(dir string) error {
	f, err := r.files.Open(dir)
	if err == nil {
		defer r.later(func() { f.Close() })
		err = f.Sync()
	}
	if err != nil {
		return fmt.Errorf("sync the directory %s: %w", dir, bare(err))
	}
	return nil
}
