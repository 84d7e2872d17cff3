// Package nldump repeats netlink dumps that a concurrent change has interrupted.
//
// Such a dump (NLM_F_DUMP_INTR) may lack objects that did not change, so no later event makes up
// for it.
package nldump

import (
	"errors"
	"time"

	"github.com/vishvananda/netlink/nl"
)

// The first attempts follow each other at once. Later ones pause, to let a burst of changes end.
const (
	attempts, quickAttempts = 12, 4
	pause                   = 5 * time.Millisecond
)

// Interrupted reports whether err says that a dump is inconsistent.
func Interrupted(err error) bool { return errors.Is(err, nl.ErrDumpInterrupted) }

// Retry calls dump until it is not interrupted. If all attempts are, it returns the last result
// with its error.
func Retry[T any](dump func() (T, error)) (T, error) {
	for i := 1; ; i++ {
		result, err := dump()
		if !Interrupted(err) || i == attempts {
			return result, err
		}
		if i >= quickAttempts {
			time.Sleep(pause)
		}
	}
}
