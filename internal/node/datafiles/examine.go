package datafiles

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/machine"
)

// Examine returns the damage that keeps a daemon from starting on a data directory, or nil. It opens a copy as the
// daemon would, so it finds the same and changes nothing. err says why the directory was not examined.
func Examine(dir string) (damage, err error) {
	if _, err := os.Stat(filepath.Join(dir, identity)); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	copied, err := os.MkdirTemp("", "raftvip-examine-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(copied)
	if err := copyData(dir, copied); err != nil {
		return nil, err
	}
	err = open(copied)
	if err == nil {
		return nil, nil
	}
	found := renamedError{err, strings.ReplaceAll(err.Error(), copied, dir)}
	if errors.Is(err, store.ErrDamaged) || errors.Is(err, store.ErrLogLost) {
		return found, nil
	}
	return nil, found
}

// A renamedError names the original files instead of their copies.
type renamedError struct {
	error
	text string
}

func (e renamedError) Error() string { return e.text }
func (e renamedError) Unwrap() error { return e.error }

// copyData holds the directory's lock, because a copy of files that a daemon writes would look damaged.
func copyData(dir, to string) error {
	lock, err := os.Open(filepath.Join(dir, "lock"))
	if err == nil {
		defer lock.Close()
		err = unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB)
	}
	if errors.Is(err, unix.EWOULDBLOCK) {
		return store.ErrDataDirInUse
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return fmt.Errorf("read %s: %w", dir, err)
		case e.IsDir() && name != "." && !strings.HasPrefix(name, store.RaftDir):
			return fs.SkipDir // such as the data from before a recovery
		case e.IsDir():
			return os.MkdirAll(filepath.Join(to, name), 0o700)
		case e.Type()&^fs.ModeSymlink != 0:
			return nil
		}
		return copyFile(filepath.Join(dir, name), filepath.Join(to, name))
	})
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}

// open reads what cluster.OpenNode reads.
func open(dir string) error {
	id, secret, cache, err := store.PeekDataDir(dir)
	if err != nil {
		return err
	}
	if secret.ClusterID() != id.ClusterID {
		return fmt.Errorf("%s/secret is %w: the secret belongs to cluster %s", dir, store.ErrDamaged, secret.ClusterID())
	}
	data, err := store.OpenDataDir(dir)
	if err != nil {
		return err
	}
	defer data.Close()
	if _, err := data.CheckMachine(id.Name, machine.Facts{}); errors.Is(err, store.ErrDamaged) {
		return err // its other errors are about the machine or the copy
	}
	silent := slog.New(slog.DiscardHandler)
	first, err := store.Open(data.GroupDir(state.DefaultGroup), id.HasLog, cache.Version, silent)
	if err != nil {
		return err
	}
	defer first.Close()
	others, err := data.OpenGroups(silent)
	if err != nil {
		return err
	}
	defer others.Close()
	for _, r := range others.Records() {
		if _, err := others.Open(r); err != nil {
			return err
		}
	}
	return nil
}
