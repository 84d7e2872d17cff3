package vip

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"time"
)

// A Leftover is an address that an earlier run left on an interface.
type Leftover struct {
	Link   string
	Prefix netip.Prefix
	// Addr is the address in the form that a Guard expects.
	Addr netip.Addr
}

// RemoveLeftovers removes all addresses that are provably raftvip's: those marked with AddrProtocol
// and those in the journal at journalPath (which may be empty).
// Addresses that other software configured stay.
//
// Call it at start-up, with the guard shut and before any Keeper runs, or from a clean-up command.
// Never call it while a daemon is running.
//
// It continues after an error, and returns the removed addresses together with all errors. It
// deletes the journal file only if there was no error.
func RemoveLeftovers(host Host, journalPath string, logger *slog.Logger) ([]Leftover, error) {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))
	changes, names, err := leftovers(host, journalPath, logger)
	if err != nil {
		return nil, fmt.Errorf("remove leftover addresses: %w", err)
	}
	var errs []error
	var removed []Leftover
	slices.Reverse(changes) // as in removeAll
	for i, err := range deletePersistently(host, changes) {
		link, p := names[changes[i].Link], changes[i].Address.Prefix
		switch {
		case err == nil:
			logger.Info("leftover address removed", "vip", p, "link", link)
			removed = append(removed, Leftover{Link: link, Prefix: p, Addr: guardAddr(p.Addr(), changes[i].Link)})
		case errors.Is(err, ErrGone):
		default:
			err = fmt.Errorf("remove leftover address %s from %s: %w", p, link, err)
			logger.Error("leftover address not removed", "vip", p, "link", link, "reason", err)
			errs = append(errs, err)
		}
	}
	if journalPath != "" && len(errs) == 0 {
		if err := os.Remove(journalPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, fmt.Errorf("remove address journal: %w", err))
		}
	}
	return removed, errors.Join(errs...)
}

// Leftovers returns what RemoveLeftovers would remove, and changes nothing. Pass the result to the
// guard before it takes over from the guard of the earlier run.
func Leftovers(host Host, journalPath string) ([]Leftover, error) {
	changes, names, err := leftovers(host, journalPath, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, fmt.Errorf("list leftover addresses: %w", err)
	}
	var out []Leftover
	for _, c := range changes {
		out = append(out, Leftover{Link: names[c.Link], Prefix: c.Address.Prefix, Addr: guardAddr(c.Address.Prefix.Addr(), c.Link)})
	}
	return out, nil
}

// leftovers returns the deletions of all addresses that are provably raftvip's, and
// the names of their links.
func leftovers(host Host, journalPath string, logger *slog.Logger) (changes []Change, names map[int]string, err error) {
	links, err := host.Links()
	if err != nil {
		return nil, nil, err
	}
	recorded := map[linkAddr]bool{}
	if journalPath != "" {
		entries, err := readJournal(journalPath)
		if err != nil {
			// A damaged journal must not prevent start-up. It results from a crash of the machine,
			// after which there are no leftovers.
			logger.Warn("address journal ignored", "reason", err)
		}
		for _, e := range entries {
			recorded[linkAddr{link: e.Index, prefix: e.Address}] = true
		}
	}
	names = map[int]string{}
	for _, l := range links {
		names[l.Index] = l.Name
		for _, a := range l.Addresses {
			if a.Protocol == AddrProtocol || recorded[linkAddr{link: l.Index, prefix: a.Prefix}] {
				changes = append(changes, Change{Kind: DeleteAddress, Link: l.Index, Address: a})
			}
		}
	}
	return changes, names, nil
}

// deletePersistently tries three times within 30 ms, and returns one error per change.
func deletePersistently(host Host, changes []Change) []error {
	errs := make([]error, len(changes))
	left := make([]int, len(changes)) // indexes of those still to be deleted
	for i := range left {
		left[i] = i
	}
	for try := 0; try < 3 && len(left) > 0; try++ {
		time.Sleep(time.Duration(try) * 10 * time.Millisecond)
		part := make([]Change, len(left))
		for i, at := range left {
			part[i] = changes[at]
		}
		result := host.Change(part)
		var failed []int
		for i, at := range left {
			errs[at] = errorOf(result, i)
			if errs[at] != nil && !errors.Is(errs[at], ErrGone) {
				failed = append(failed, at)
			}
		}
		left = failed
	}
	return errs
}
