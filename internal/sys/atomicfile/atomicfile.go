// Package atomicfile replaces a file as a whole, so that a reader sees the old or the new content.
//
// It does not sync. Files that must survive a power loss are written by cluster/store.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Write writes content to a new file beside path, and renames it to path. A symbolic link at path
// is replaced, not followed, so Write is safe in a directory such as /tmp.
func Write(path string, content []byte, mode fs.FileMode) error {
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Chmod(mode), f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}
