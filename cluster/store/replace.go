package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A node's data is replaced as a whole, either by the data of its next identity or by nothing. The
// new content is first written next to the old content. It takes effect when the directory is next
// opened, in steps that are repeated if they were interrupted.
const (
	nextPrefix   = "next-"   // complete, and the old content is still in its place
	comingPrefix = "coming-" // the old content has been moved away
	beforePrefix = "before-" // the old content; it is kept
	unfinished   = ".new"
)

// replacement tells those directories from the files of other programs.
var replacement = regexp.MustCompile(`^(next|coming)-\d{8}-\d{6}\.\d{3}(\.new)?$`)

// ofNode lists the files that belong to a node's identity. The other files belong to the machine,
// such as the record of what is configured in its kernel.
var ofNode = []string{secretFile, cacheFile, seedFile, machineFile, RolledBackFile, hadGroupsFile, successorFile, RaftDir, identityFile}

// Replace prepares new content, which takes effect when the directory is next opened. fill writes
// the content into an empty directory. Replace returns the path to which the old content will be
// moved.
func (d *DataDir) Replace(fill func(next *DataDir) error) (before string, err error) {
	stamp := time.Now().UTC().Format("20060102-150405.000")
	next := &DataDir{path: d.file(nextPrefix + stamp + unfinished)}
	if err := os.Mkdir(next.path, 0o700); err != nil {
		return "", fmt.Errorf("replace the content of the data directory: %w", err)
	}
	err = fill(next)
	if err == nil {
		err = filepath.WalkDir(next.path, func(path string, e fs.DirEntry, err error) error {
			if err == nil && e.IsDir() {
				err = atomicfile.SyncDir(path)
			}
			return err
		})
	}
	if err == nil {
		err = os.Rename(next.path, d.file(nextPrefix+stamp))
	}
	if err != nil {
		return "", fmt.Errorf("replace the content of the data directory: %w", errors.Join(err, os.RemoveAll(next.path)))
	}
	return d.file(beforePrefix + stamp), atomicfile.SyncDir(d.path)
}

// settle completes a prepared or interrupted replacement.
func (d *DataDir) settle() error {
	entries, err := os.ReadDir(d.path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !replacement.MatchString(e.Name()) {
			continue
		}
		if stamp, ok := strings.CutPrefix(e.Name(), nextPrefix); ok && strings.HasSuffix(stamp, unfinished) {
			err = os.RemoveAll(d.file(e.Name()))
		} else if ok {
			err = d.putAway(stamp)
		}
		if stamp, ok := strings.CutPrefix(e.Name(), comingPrefix); ok {
			err = d.putInPlace(stamp)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// putAway moves the old content away and then moves the new content into place.
func (d *DataDir) putAway(stamp string) error {
	before := d.file(beforePrefix + stamp)
	if err := os.MkdirAll(before, 0o700); err != nil {
		return err
	}
	for _, name := range ofNode {
		if err := os.Rename(d.file(name), filepath.Join(before, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := errors.Join(atomicfile.SyncDir(before), atomicfile.SyncDir(d.path)); err != nil {
		return err
	}
	// After this rename, every file in place belongs to the new content.
	if err := os.Rename(d.file(nextPrefix+stamp), d.file(comingPrefix+stamp)); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(d.path); err != nil {
		return err
	}
	return d.putInPlace(stamp)
}

func (d *DataDir) putInPlace(stamp string) error {
	coming := d.file(comingPrefix + stamp)
	entries, err := os.ReadDir(coming)
	if err != nil {
		return err
	}
	// Move the identity last, as in Create.
	slices.SortStableFunc(entries, func(a, b fs.DirEntry) int {
		return slices.Index(ofNode, a.Name()) - slices.Index(ofNode, b.Name())
	})
	for _, e := range entries {
		if err := os.Rename(filepath.Join(coming, e.Name()), d.file(e.Name())); err != nil {
			return err
		}
	}
	if err := atomicfile.SyncDir(d.path); err != nil {
		return err
	}
	return errors.Join(os.Remove(coming), atomicfile.SyncDir(d.path))
}
