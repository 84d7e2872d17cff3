package store

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// hashicorp/raft has a checksum for a snapshot's content, but none for its metadata, which has the members.
const metaFile, metaSumFile = "meta.json", "meta.crc"

// A snapshotStore keeps a checksum beside the metadata of each snapshot, and hides a snapshot that contradicts it.
type snapshotStore struct {
	*raft.FileSnapshotStore
	// dir has a directory for each snapshot, named after its ID.
	dir string
}

// Create implements raft.SnapshotStore.
func (s snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(version, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	return sealingSink{sink, s}, nil
}

type sealingSink struct {
	raft.SnapshotSink
	store snapshotStore
}

func (s sealingSink) Close() error {
	err := s.SnapshotSink.Close()
	if err == nil {
		s.store.seal(s.ID())
	}
	return err
}

// seal writes the checksum of a snapshot that has none. After a failure the next start tries again.
func (s snapshotStore) seal(id string) {
	path := filepath.Join(s.dir, id, metaSumFile)
	meta, err := os.ReadFile(filepath.Join(s.dir, id, metaFile))
	if _, missing := os.Stat(path); err == nil && missing != nil {
		_ = atomicfile.WriteDurably(path, checksum(meta), 0o600)
	}
}

// checkMeta compares a snapshot's metadata with its checksum, if it has one.
func (s snapshotStore) checkMeta(id string) error {
	meta, err := os.ReadFile(filepath.Join(s.dir, id, metaFile))
	if err != nil {
		return err
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, id, metaSumFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil && !bytes.Equal(sum, checksum(meta)):
		return fmt.Errorf("%s does not match %s", metaFile, metaSumFile)
	}
	return err
}

// List implements raft.SnapshotStore.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.FileSnapshotStore.List()
	return slices.DeleteFunc(all, func(m *raft.SnapshotMeta) bool {
		err := s.checkMeta(m.ID)
		return err != nil && isDamage(err)
	}), err
}

// isDamage reports whether an error from reading a snapshot means more than a lack of descriptors or permission.
func isDamage(err error) bool { return !isErrno(err) || errors.Is(err, fs.ErrNotExist) }

// foundSnapshots describes the snapshots of a group.
type foundSnapshots struct {
	// usable is the last index of the newest sound snapshot. newest and lastTerm also count the damaged ones.
	usable, newest, lastTerm uint64
	// damage describes a damaged one, or is nil.
	damage error
}

// examine verifies all snapshots, and adds the checksums that are missing. It goes by the names of the directories,
// because the library omits a snapshot whose metadata it cannot parse.
func (s snapshotStore) examine() (found foundSnapshots, _ error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return found, err
	}
	listed, err := s.List()
	if err != nil {
		return found, err
	}
	for _, e := range entries {
		var term, index uint64
		id := e.Name()
		if _, err := fmt.Sscanf(id, "%d-%d-", &term, &index); err != nil || !e.IsDir() || strings.HasSuffix(id, ".tmp") {
			continue
		}
		found.newest, found.lastTerm = max(found.newest, index), max(found.lastTerm, term)
		switch err := s.test(id, term, index); {
		case err != nil && !isDamage(err):
			return found, err
		case err != nil:
			found.damage = cmp.Or(found.damage, fmt.Errorf("%s: %w: the snapshot cannot be used: %w", filepath.Join(s.dir, id), ErrLogLost, err))
		case slices.ContainsFunc(listed, func(m *raft.SnapshotMeta) bool { return m.ID == id }): // Raft tries no other
			found.usable = max(found.usable, index)
			s.seal(id)
		}
	}
	return found, nil
}

// test verifies a snapshot's metadata, and has the library verify its content.
func (s snapshotStore) test(id string, term, index uint64) error {
	if err := s.checkMeta(id); err != nil {
		return err
	}
	meta, content, err := s.Open(id)
	if err != nil {
		return err
	}
	defer content.Close()
	if meta.ID != id || meta.Term != term || meta.Index != index {
		return fmt.Errorf("%s is that of another snapshot", metaFile)
	}
	return nil
}
