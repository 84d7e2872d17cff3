// Package store has the stores of raftvip-register.
package store

import (
	"crypto/rand"
	"fmt"
	"os"
	"strings"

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
		return share{"/" + at.Path}, nil
	}
	return nil, fmt.Errorf("raftvip-register has no driver for %s", at.Kind)
}

// cellDirectory is the subdirectory that has the cells. Another member chooses the location, so no
// file is created in the location's own directory, which could be /etc/cron.d.
const cellDirectory = "raftvip-cells"

// fileName returns the name of a cell's file. All cells are in one directory, so that a create
// needs no round trips for parent directories.
func fileName(cell string) string { return strings.ReplaceAll(cell, "/", "+") + ".cell" }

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
