package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/internal/sys/boltcheck"
	"github.com/raftvip/raftvip/internal/testutil"
)

var quiet = slog.New(slog.DiscardHandler)

// commands are entries as raftvip writes them, with size bytes of data.
func commands(from, to uint64, size int) (all []*raft.Log) {
	for i := from; i <= to; i++ {
		all = append(all, &raft.Log{Index: i, Term: 2, Data: bytes.Repeat([]byte{'a' + byte(i%26)}, size)})
	}
	return all
}

func takeSnapshot(t *testing.T, s raft.SnapshotStore, index uint64) {
	t.Helper()
	members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: "192.0.2.1:7355"}}}
	_, transport := raft.NewInmemTransport("")
	sink, err := s.Create(1, index, 2, members, 1, transport)
	testutil.Must(t, err)
	_, err = sink.Write([]byte("state"))
	testutil.Must(t, errors.Join(err, sink.Close()))
}

func castVote(s *VoteStore, term uint64) error {
	return errors.Join(s.SetUint64([]byte(keyCurrentTerm), term), s.SetUint64([]byte(keyLastVoteTerm), term), s.Set([]byte(keyLastVoteCand), []byte("n2")))
}

// usedDir returns a data directory with a snapshot, a log with branch pages, votes, another group and a cache.
func usedDir(t *testing.T) *DataDir {
	d := &DataDir{path: t.TempDir()}
	s, err := Open(d.GroupDir("default"), false, 0, quiet)
	testutil.Must(t, err)
	takeSnapshot(t, s.Snapshots, 4)
	testutil.Must(t, errors.Join(s.Entries.StoreLogs(commands(3, 20, 200)), s.Entries.StoreLogs(commands(21, 24, 200)), castVote(s.Votes, 3), s.Close()))
	g := mustOpenGroups(t, d.path)
	other, err := g.Open(record("g1.1"))
	testutil.Must(t, err)
	testutil.Must(t, errors.Join(other.Log.StoreLogs(commands(1, 3, 8)), castVote(other.Votes, 3), g.Close(), d.WriteCache(Cache{Version: 4})))
	return d
}

// content opens a directory, and describes all that Raft would read.
func content(d *DataDir) (string, error) {
	var b strings.Builder
	describe := func(log raft.LogStore, votes *VoteStore, snapshots raft.SnapshotStore) error {
		first, _ := log.FirstIndex()
		last, _ := log.LastIndex()
		for i := first; i <= last; i++ {
			var e raft.Log
			if err := log.GetLog(i, &e); err != nil {
				return fmt.Errorf("after the start: %v", err)
			}
			fmt.Fprintln(&b, e.Index, e.Term, e.Type, e.Data, e.Extensions)
		}
		fmt.Fprintln(&b, votes.current)
		list, err := snapshots.List()
		for _, m := range list {
			meta, r, err := snapshots.Open(m.ID)
			if err != nil {
				return fmt.Errorf("after the start: %v", err)
			}
			state, err := io.ReadAll(r)
			fmt.Fprintln(&b, *meta, state, err, r.Close())
		}
		return err
	}
	cache, err := d.Cache()
	if err != nil {
		return "", err
	}
	s, err := Open(d.GroupDir("default"), true, 0, quiet)
	if err != nil {
		return "", err
	}
	defer s.Close()
	g, err := d.OpenGroups(quiet)
	if err != nil {
		return "", err
	}
	defer g.Close()
	fmt.Fprintln(&b, cache, g.Records())
	for _, r := range g.Records() {
		other, err := g.Open(r)
		if err == nil {
			err = describe(other.Log, other.Votes, other.Snapshots)
		}
		if err != nil {
			return "", err
		}
	}
	err = describe(s.Entries, s.Votes, s.Snapshots)
	return b.String(), err
}

func TestFlippedBitIsRefusedOrChangesNothing(t *testing.T) {
	d := usedDir(t)
	files := testutil.FilesIn(t, d.path)
	want, err := content(d)
	testutil.Must(t, err)
	refused := 0
	for _, flip := range testutil.Flips(t, files, testutil.Size(3000, 150)) {
		flip.Apply(t, d.path, files)
		got, err := content(d)
		switch isDamage := errors.Is(err, ErrLogLost) || errors.Is(err, ErrDamaged); {
		case isDamage && strings.Contains(err.Error(), d.path):
			refused++
		case err != nil:
			t.Errorf("%v: %v; want damage, with its place", flip, err)
		case got != want:
			t.Errorf("%v is accepted, and changes the content", flip)
		}
	}
	if refused == 0 {
		t.Error("no flip was noticed")
	}
}

// reboot makes the next start assume a power loss.
func reboot(t *testing.T, d *DataDir) {
	testutil.Must(t, errors.Join(os.Remove(filepath.Join(d.GroupDir("default"), bootFile)), os.Remove(filepath.Join(d.GroupDir(groupsDir), bootFile))))
}

func overwriteAt(t *testing.T, path string, offset int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	testutil.Must(t, err)
	_, err = f.WriteAt(bytes.Repeat([]byte{0x7f}, 40), int64(offset))
	testutil.Must(t, errors.Join(err, f.Close()))
}

func TestOverwrittenMetaPageLosesNoEntryInSilence(t *testing.T) {
	for name, c := range map[string]struct {
		newest, torn, refused bool
		last                  uint64
	}{
		"the newer page":             {newest: true, refused: true},
		"the older page":             {last: 25},
		"a write that was torn then": {newest: true, torn: true, last: 24},
	} {
		t.Run(name, func(t *testing.T) {
			d := usedDir(t)
			dir := d.GroupDir("default")
			path := filepath.Join(dir, "raft.db")
			s, err := Open(dir, true, 0, quiet)
			testutil.Must(t, err)
			log := s.Entries
			if c.torn { // the call would not have returned, so nothing follows bbolt's write
				log = s.Log
			}
			testutil.Must(t, errors.Join(log.StoreLogs(commands(25, 25, 1)), s.Close()))
			whole, err := os.ReadFile(path)
			testutil.Must(t, err)
			meta, err := boltcheck.ReadMeta(bytes.NewReader(whole))
			testutil.Must(t, err)
			page := int(meta.Transaction % 2)
			if !c.newest {
				page = 1 - page
			}
			overwriteAt(t, path, page*os.Getpagesize()+20)
			reboot(t, d)

			s, err = Open(dir, true, 0, quiet)
			if c.refused {
				if !errors.Is(err, ErrLogLost) || !strings.Contains(err.Error(), path) {
					t.Errorf("Open = %v, want ErrLogLost with the file", err)
				}
				return
			}
			testutil.Must(t, err)
			defer s.Close()
			if last, _ := s.Entries.LastIndex(); last != c.last {
				t.Errorf("the log ends at %d, want %d", last, c.last)
			}
		})
	}
}

func TestVoteSurvivesTheLossOfEitherSlot(t *testing.T) {
	for slot := range 2 {
		d := usedDir(t)
		dir := d.GroupDir("default")
		overwriteAt(t, filepath.Join(dir, "vote"), slot*voteSlot+10)
		if _, err := Open(dir, true, 0, quiet); !errors.Is(err, ErrLogLost) {
			t.Errorf("slot %d, without a power loss: Open = %v, want ErrLogLost", slot, err)
		}
		reboot(t, d)
		for range 2 { // the second start is in the same boot, and needs the repair
			s, err := Open(dir, true, 0, quiet)
			testutil.Must(t, err)
			expectVote(t, s.Votes, 3, 3, "n2")
			testutil.Must(t, s.Close())
		}
	}
}

func TestDataWithoutChecksumsOpensAndGetsThem(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, false, 0, quiet)
	testutil.Must(t, err)
	takeSnapshot(t, s.Snapshots.(snapshotStore).FileSnapshotStore, 2)
	testutil.Must(t, errors.Join(s.Log.StoreLogs(commands(3, 4, 100)), s.Close()))
	s, err = Open(dir, true, 4, quiet)
	testutil.Must(t, err)
	testutil.Must(t, s.Close())

	for name, text := range testutil.FilesIn(t, dir) {
		wrong := strings.NewReplacer("192.0.2.1:", "192.0.2.5:", "dddd", "dded").Replace(text)
		if wrong == text {
			continue
		}
		path := testutil.WriteFile(t, filepath.Join(dir, name), wrong, 0o600)
		if _, err := Open(dir, true, 4, quiet); !errors.Is(err, ErrLogLost) {
			t.Fatalf("%s is changed: Open = %v, want ErrLogLost", name, err)
		}
		testutil.WriteFile(t, path, text, 0o600)
	}
}

func TestDamagedSnapshotIsSkippedOnlyIfTheLogReplacesIt(t *testing.T) {
	for newest, refused := range map[uint64]bool{24: false, 30: true} {
		d := usedDir(t)
		dir := d.GroupDir("default")
		s, err := Open(dir, true, 0, quiet)
		testutil.Must(t, err)
		takeSnapshot(t, s.Snapshots, newest)
		list, err := s.Snapshots.List()
		testutil.Must(t, errors.Join(err, s.Close()))
		overwriteAt(t, filepath.Join(dir, "snapshots", list[0].ID, metaFile), 0)
		s, err = Open(dir, true, 0, quiet)
		if errors.Is(err, ErrLogLost) != refused {
			t.Errorf("a damaged snapshot at %d: Open = %v, want a refusal: %v", newest, err, refused)
		}
		if err == nil {
			testutil.Must(t, s.Close())
		}
	}
}

// bbolt must never write a file that the check refuses.
func TestEveryShapeOfASoundLogOpens(t *testing.T) {
	dir, random := t.TempDir(), testutil.FlipSource(t)
	first, next := uint64(1), uint64(1)
	for range testutil.Size(400, 40) {
		log, err := OpenStore(filepath.Join(dir, "raft.db"))
		testutil.Must(t, err)
		count := 1 + random.Uint64N(200)
		err = log.StoreLogs(commands(next, next+count-1, 1<<random.IntN(15)))
		next += count
		switch cut := first + random.Uint64N(next-first); random.IntN(4) {
		case 0:
			err, first = errors.Join(err, log.DeleteRange(first, cut)), cut+1
		case 1:
			err, next = errors.Join(err, log.DeleteRange(cut, next)), cut
		}
		testutil.Must(t, errors.Join(err, log.Close()))
	}
}
