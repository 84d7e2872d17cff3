// Package store has the stores of raftvip-register.
package store

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// Open returns the store at a location.
func Open(at register.Location, local register.Local) (register.Store, error) {
	switch at.Kind {
	case register.SSH:
		return newSSH(at, local), nil
	case register.S3:
		return bucket.New(local, s3{at, local}.describe), nil
	case register.File:
		return share{"/" + at.Path, new(scratch)}, nil
	}
	return nil, fmt.Errorf("raftvip-register has no driver for %s", at.Kind)
}

// cellDirectory is the subdirectory that has the cells. Another member chooses the location, so no
// file is created in the location's own directory, which could be /etc/cron.d.
const cellDirectory = "raftvip-cells"

// fileName returns the name of a cell's file. All cells are in one directory, so that a create
// needs no round trips for parent directories.
func fileName(cell string) string { return strings.ReplaceAll(cell, "/", "+") + ".cell" }

// A scratch remembers the last cell that a test has created through this driver. No other process
// uses that cell, and the next test's cell replaces it.
type scratch struct{ last atomic.Pointer[string] }

// replaced returns the name of the file that a new cell makes needless, if any.
func (s *scratch) replaced(cell string) (name string, ok bool) {
	if !strings.HasPrefix(cell, "scratch/") {
		return "", false
	}
	if old := s.last.Swap(&cell); old != nil && *old != cell {
		return fileName(*old), true
	}
	return "", false
}

// draftName returns a new name for a file that is written and synced before it is linked as a cell.
func draftName() string { return rand.Text() + ".tmp" }

// bare drops the file's name from an error. A draft's name is random, and a lasting fault should
// keep one text.
func bare(err error) error {
	switch e := err.(type) {
	case *os.PathError:
		return e.Err
	case *os.LinkError:
		return e.Err
	}
	return err
}
