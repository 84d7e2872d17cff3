package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boltcheck"
)

// This file opens bbolt files. bbolt trusts a file: it panics on a damaged page, and raises SIGBUS for a page beyond the end.
// Either would end the process, which on a witness serves many clusters.

// boltLockWithin is how long to wait for a process that is closing the file.
const boltLockWithin = 2 * time.Second

// openBolt examines a file, and then lets open have it. A damaged file is left as it is, and unlocked.
func openBolt[DB any](path string, shape func(*bbolt.Tx) error, open func(bbolt.Options) (DB, error)) (db DB, err error) {
	var file *os.File
	options := bbolt.Options{Timeout: boltLockWithin, OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
		file, err = os.OpenFile(name, flag, mode)
		return file, err
	}}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		// bbolt's mapping outlives the descriptor, and would keep the lock. Both calls fail only if bbolt has closed the file.
		_ = unix.Flock(int(file.Fd()), unix.LOCK_UN)
		_ = file.Close()
		err = fmt.Errorf("open log %s: %w: a page is damaged", path, ErrLogLost)
	}()
	if err = examineBolt(path, options, shape); err == nil {
		noteCommit(path)
		db, err = open(options)
	}
	if err != nil {
		return db, openError(path, err)
	}
	return db, nil
}

// examineBolt verifies every page of a file, so that Raft's goroutines meet no damaged one later. Then it passes the
// file to shape, which knows its buckets.
func examineBolt(path string, options bbolt.Options, shape func(*bbolt.Tx) error) error {
	info, err := os.Stat(path)
	if isNew := errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0; isNew {
		return nil
	} else if err != nil {
		return err
	}
	options.ReadOnly = true // bbolt then reads only the two meta pages, and takes the lock
	db, err := bbolt.Open(path, 0, &options)
	if err != nil {
		return err
	}
	defer db.Close()
	if err := examinePages(path); err != nil {
		return err
	}
	return db.View(shape)
}

func examinePages(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	meta, err := boltcheck.ReadMeta(f)
	if err != nil {
		return err
	}
	return cmp.Or(lostCommit(path, meta), boltcheck.Check(f, info.Size(), meta))
}

// openError classifies an error from opening a bbolt file.
func openError(path string, err error) error {
	switch {
	case errors.Is(err, berrors.ErrVersionMismatch):
		return fmt.Errorf("open log: %w", &state.NewerError{What: path, Why: "its format is that of another version"})
	case errors.Is(err, berrors.ErrTimeout), isErrno(err):
		return fmt.Errorf("open log %s: %w", path, err) // no data is lost: out of space, descriptors or permission
	}
	return fmt.Errorf("open log %s: %w: %w", path, ErrLogLost, err)
}

// isErrno reports whether err is a system call error other than EIO, which indicates damage.
func isErrno(err error) bool {
	_, is := errors.AsType[syscall.Errno](err)
	return is && !errors.Is(err, syscall.EIO)
}
