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

// PollPause is the shortest time between two polls of that many links. It keeps the cost of polling
// the same on a host with thousands of them.
func PollPause(links int) time.Duration { return time.Duration(links) * 250 * time.Millisecond }

// AddressPause is PollPause for addresses. About five cost as much to list as one link.
func AddressPause(addresses int) time.Duration { return PollPause(addresses / 5) }

// onePart is how many addresses always fit into the first part of a dump, which has about a page.
const onePart = 24

// Addresses is Retry for a dump of addresses. The kernel continues such a dump at a position in its
// list, and does not flag every deletion between two parts: not one that is still under way, and
// not those that leave nothing of an address family for the next part. So a dump of several parts
// counts only if the one before it had the same length.
func Addresses[T any](dump func() ([]T, error)) ([]T, error) {
	before := 0
	return Retry(func() ([]T, error) {
		list, err := dump()
		if err == nil && len(list) > onePart && len(list) != before {
			err = nl.ErrDumpInterrupted
		}
		before = len(list)
		return list, err
	})
}
