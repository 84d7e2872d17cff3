package store

import (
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
)

// This file opens bbolt files. bbolt trusts a file: it panics on a damaged page, and raises SIGBUS for a page beyond the end.
// Either would end the process, which on a witness serves many clusters.

// boltLockWithin is how long to wait for a process that is closing the file.
const boltLockWithin = 2 * time.Second

// openBolt examines a file, and then lets open have it. A damaged file is left as it is, and unlocked.
func openBolt[DB any](path string, open func(bbolt.Options) (DB, error)) (db DB, err error) {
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
	if err = examineBolt(path, options); err == nil {
		db, err = open(options)
	}
	if err != nil {
		return db, openError(path, err)
	}
	return db, nil
}

// examineBolt reads every branch and leaf page of a file, so that Raft's goroutines meet no damaged one later.
func examineBolt(path string, options bbolt.Options) error {
	info, err := os.Stat(path)
	if isNew := errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0; isNew {
		return nil
	} else if err != nil {
		return err
	}
	options.ReadOnly = true // bbolt then reads only the two meta pages
	db, err := bbolt.Open(path, 0, &options)
	if err != nil {
		return err
	}
	defer db.Close()
	return db.View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("the file is cut short: it has %d of %d bytes", info.Size(), tx.Size())
		}
		return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return walk(b) })
	})
}

func walk(b *bbolt.Bucket) error {
	return b.ForEachBucket(func(name []byte) error { return walk(b.Bucket(name)) })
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
