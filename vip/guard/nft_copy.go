package guard

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

// liveSuffix ends the names of the sets that the guard makes. Operators save the whole ruleset as their
// firewall, and load it at any later time. nft does not read the blank back, so such a copy of the table
// gets sets of its own. Its elements can neither enter the guard's sets nor clash with them, which would
// fail the whole file.
const liveSuffix = " "

func isLive(s *nftables.Set) bool   { return strings.HasSuffix(s.Name, liveSuffix) }
func isCopied(s *nftables.Set) bool { return !isLive(s) && !s.Anonymous }

// twinSet is always empty, and its name is that of the lease with a second blank. A gate passes a packet
// that is in the lease and not in the twin. In a copy both are one set, so a saved lease passes nothing.
func (b *nftBackend) twinSet(group uint32) *nftables.Set {
	return timeoutSet(b.table, b.leaseSet(group).Name)
}

// sets returns the table's sets, or none if the table is missing.
func (b *nftBackend) sets() ([]*nftables.Set, error) {
	if have, err := b.chains(); err != nil || len(have) == 0 {
		return nil, err
	}
	sets, err := b.conn.GetSets(b.table)
	if err != nil {
		b.disconnect()
		return nil, fmt.Errorf("nft: list sets: %w", err)
	}
	return sets, nil
}

// tableMissing reports whether the table has been deleted, or replaced by a copy.
func (b *nftBackend) tableMissing() bool {
	sets, err := b.sets()
	return errors.Is(err, unix.ENOENT) || err == nil && !slices.ContainsFunc(sets, isLive)
}

// removeCopy rebuilds the table if a saved ruleset has been loaded into it or in its place.
func (b *nftBackend) removeCopy() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if sets, err := b.sets(); err != nil || !slices.ContainsFunc(sets, isCopied) {
		return err
	}
	defer b.rewriteLeases()
	if err := b.replace(b.devs); err != nil {
		return err
	}
	b.damaged("a saved copy of the table was loaded")
	return nil
}

// removeCopy removes a saved copy of the nftables table, which would silence the owner. Other
// mechanisms look for one only if Open found a table. The caller holds attaching.
func (g *Guard) removeCopy() error {
	if b, ok := g.backend.(*nftBackend); ok {
		return b.removeCopy()
	}
	if !g.foundTable {
		return nil
	}
	return cleanTables(g.ns, func(instance string) bool { return instance == g.opts.Instance })
}
