// Package atomicfile replaces a file as a whole, so that a reader sees the old or the new content.
//
// google/renameio does not fit: it always waits for the disk, never syncs the directory, and chooses the temporary name.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Write writes content to a new file beside path, and renames it to path. A symbolic link at path
// is replaced, not followed, so Write is safe in a directory such as /tmp. It does not wait for the
// disk, so a power loss can leave the file empty.
func Write(path string, content []byte, mode fs.FileMode) error {
	return replace(path, content, mode, (*os.File).Close)
}

// WriteDurably is Write for a file that must survive a power loss. It blocks while the disk hangs.
func WriteDurably(path string, content []byte, mode fs.FileMode) error {
	if err := replace(path, content, mode, syncAndClose); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WritePrivately is WriteDurably with mode 0600, for a single writer in a directory that no other user can write to.
// The temporary file is path+".new", so crashes leave at most one, and whoever clears the directory knows its name.
func WritePrivately(path string, content []byte) error {
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := fillAndRename(f, path, content, syncAndClose); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// SyncDir makes the creation, renaming and removal of a directory's entries survive a power loss.
func SyncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return syncAndClose(f)
}

func syncAndClose(f *os.File) error { return errors.Join(f.Sync(), f.Close()) }

func replace(path string, content []byte, mode fs.FileMode, finish func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	return fillAndRename(f, path, content, func(f *os.File) error { return errors.Join(f.Chmod(mode), finish(f)) })
}

// fillAndRename removes the temporary file f after a failure. finish closes f.
func fillAndRename(f *os.File, path string, content []byte, finish func(*os.File) error) error {
	_, err := f.Write(content)
	err = errors.Join(err, finish(f))
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
