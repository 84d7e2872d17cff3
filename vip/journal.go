package vip

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Journal is a file that records raftvip's addresses on kernels that do not store the address
// protocol number (see Host.Marks), and inherited ones. It is written before an address is added,
// unless the disk is slow. Several Keepers may share one Journal.
//
// The file is replaced by rename and is not synced. It has to survive a crash of the process, but
// not of the machine: after a reboot the addresses are gone and its boot ID no longer matches.
type Journal struct {
	path   string
	writer wait.Background

	mu      sync.Mutex
	entries map[linkAddr]string // -> link name
}

// NewJournal returns an empty journal that will be written to path. It does not touch the file.
// RemoveLeftovers reads and removes the file of the previous run.
func NewJournal(path string) *Journal {
	return &Journal{path: path, entries: map[linkAddr]string{}}
}

// journalFile is the file format. BootID and Netns say where the entries are valid, because
// interface indexes and addresses mean nothing after a reboot or in another network namespace.
type journalFile struct {
	Version   int            `json:"version"`
	BootID    string         `json:"boot_id"`
	Netns     string         `json:"netns"`
	Addresses []journalEntry `json:"addresses"`
}

type journalEntry struct {
	Address netip.Prefix `json:"address"`
	Link    string       `json:"link"`
	Index   int          `json:"index"`
}

const journalVersion = 1

// journalWait is how long a takeover waits for the journal. If the process dies before a slower
// write ends, its addresses stay silent under the guard until their lifetime is over.
const journalWait = 5 * time.Millisecond

// has reports whether p is recorded. A nil journal is empty.
func (j *Journal) has(p linkAddr) bool {
	if j == nil {
		return false
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	_, ok := j.entries[p]
	return ok
}

// add records the addresses, with their link names, in one write.
func (j *Journal) add(places map[linkAddr]string) error {
	if j == nil || len(places) == 0 {
		return nil
	}
	j.mu.Lock()
	changed := false
	for p, link := range places {
		if j.entries[p] != link {
			j.entries[p] = link
			changed = true
		}
	}
	j.mu.Unlock()
	if !changed {
		return j.flush(0)
	}
	j.writer.Start(j.write)
	return j.flush(journalWait)
}

// remove forgets the addresses, in one write.
func (j *Journal) remove(places []linkAddr) error {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	n := len(j.entries)
	for _, p := range places {
		delete(j.entries, p)
	}
	if len(j.entries) != n {
		j.writer.Start(j.write)
	}
	return j.flush(0)
}

// flush waits up to limit for the file to be written, and returns the error of the last write.
func (j *Journal) flush(limit time.Duration) error {
	if j == nil {
		return nil
	}
	return j.writer.Wait(limit)
}

// write saves the present entries. It holds no lock while it waits for the disk.
func (j *Journal) write() error {
	j.mu.Lock()
	entries := maps.Clone(j.entries)
	j.mu.Unlock()
	if len(entries) == 0 {
		if err := os.Remove(j.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove address journal: %w", err)
		}
		return nil
	}
	f := journalFile{Version: journalVersion, BootID: boottime.BootID(), Netns: netnsID()}
	for p, link := range entries {
		f.Addresses = append(f.Addresses, journalEntry{Address: p.prefix, Link: link, Index: p.link})
	}
	b, err := json.Marshal(f)
	if err != nil {
		return fmt.Errorf("write address journal %s: %w", j.path, err)
	}
	if err := atomicfile.Write(j.path, b, 0o600); err != nil {
		return fmt.Errorf("write address journal: %w", err)
	}
	return nil
}

// readJournal returns the entries of the file. It returns none if the file is missing, or comes
// from another boot or network namespace.
func readJournal(path string) ([]journalEntry, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read address journal: %w", err)
	}
	var f journalFile
	if err := json.Unmarshal(b, &f); err != nil {
		return nil, fmt.Errorf("read address journal %s: %w", path, err)
	}
	if f.Version != journalVersion {
		return nil, fmt.Errorf("read address journal %s: version %d, want %d", path, f.Version, journalVersion)
	}
	if f.BootID != boottime.BootID() || f.Netns != netnsID() {
		return nil, nil
	}
	return f.Addresses, nil
}

// netnsID identifies the network namespace of the process, or is empty.
func netnsID() string {
	s, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return ""
	}
	return s
}
