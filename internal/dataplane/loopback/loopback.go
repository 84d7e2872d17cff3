// Package loopback keeps addresses on lo for which a cloud provider, and not the lease, selects the machine.
//
// The addresses outlive the daemon, because the provider still delivers to this machine while the daemon restarts.
package loopback

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/vip"
)

// journalFile, in the data directory, lists the addresses where the kernel stores no mark.
const journalFile = "loopback.json"

// Set makes wanted the only addresses of this package on lo. It returns those that it has removed, and why
// a wanted one is missing. A copy that other software has added serves as well, and is never removed.
func Set(host vip.Host, dataDir string, wanted []netip.Addr) (removed []netip.Addr, missing map[netip.Addr]string, err error) {
	lo, err := read(host)
	if err != nil {
		return nil, nil, fmt.Errorf("list the interfaces: %w", err)
	}
	var journal []netip.Addr
	path := filepath.Join(dataDir, journalFile)
	if !host.Marks() {
		journal, err = readJournal(path)
	}
	changes, own := plan(lo, journal, wanted)
	if !host.Marks() && !slices.Equal(own, journal) {
		err = errors.Join(err, writeJournal(path, own)) // a bad disk must not cost the address
	}
	missing = make(map[netip.Addr]string)
	for _, c := range changes {
		switch ip, failed := c.Address.Prefix.Addr(), errors.Join(host.Change([]vip.Change{c})...); {
		case failed != nil && c.Kind == vip.AddAddress:
			missing[ip] = "cannot be added to lo: " + failed.Error()
		case failed != nil:
			err = errors.Join(err, fmt.Errorf("remove %s from lo: %w", ip, failed))
		case c.Kind == vip.DeleteAddress:
			removed = append(removed, ip)
		}
	}
	return removed, missing, err
}

// read returns lo. Set runs every second, so it avoids a list of all links where the host can.
func read(host vip.Host) (vip.Link, error) {
	if one, can := host.(placement.LinkReader); can {
		const index = 1 // in every network namespace
		return one.Link(index)
	}
	links, err := host.Links()
	if i := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == placement.Loopback }); i >= 0 {
		return links[i], err
	}
	return vip.Link{}, err
}

// plan returns the changes, and the addresses that are this package's before or after them.
func plan(lo vip.Link, journal, wanted []netip.Addr) (changes []vip.Change, own []netip.Addr) {
	present := make(map[netip.Addr]bool)
	for _, a := range lo.Addresses {
		ip := a.Prefix.Addr()
		present[ip] = true
		if a.Protocol != placement.LoopbackProtocol && !slices.Contains(journal, ip) {
			continue
		}
		if own = append(own, ip); !slices.Contains(wanted, ip) {
			changes = append(changes, vip.Change{Kind: vip.DeleteAddress, Link: lo.Index, Address: a})
		}
	}
	for _, ip := range wanted {
		if !present[ip] {
			own, changes = append(own, ip), append(changes, vip.Change{Kind: vip.AddAddress, Link: lo.Index, Address: formOf(ip)})
		}
	}
	slices.SortFunc(own, netip.Addr.Compare)
	return changes, own
}

// formOf returns a form in which the address never becomes the source of the machine's own connections.
func formOf(ip netip.Addr) vip.KernelAddress {
	a := vip.KernelAddress{Prefix: netip.PrefixFrom(ip, ip.BitLen()), Protocol: placement.LoopbackProtocol}
	if ip.Is4() {
		a.Scope = unix.RT_SCOPE_HOST
	} else {
		a.NoDAD, a.Deprecated = true, true
	}
	return a
}

func readJournal(path string) (all []netip.Addr, _ error) {
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return all, nil
}

func writeJournal(path string, all []netip.Addr) error {
	b, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return atomicfile.Write(path, b, 0o600)
}
