package store

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// Files in the directory of the ownership groups.
const (
	groupsDir      = "groups"
	hadGroupsFile  = "groups.json" // in the data directory
	groupLogsFile  = "raft.db"
	groupVotesFile = "votes"
)

// ErrGroupEnded means that the group was deleted and this node has removed its data.
var ErrGroupEnded = errors.New("the group has ended")

// Groups is Raft's persistent state for the ownership groups other than the default group.
type Groups struct {
	data     *DataDir
	dir      string
	raftLog  *slog.Logger
	logs     *groupLogs
	votes    *groupVotes
	sameBoot bool
	records  map[string]state.GroupRecord
	// ended maps each removed group to the first version of the default group's state without it. A
	// restarted node replays older states, and must not create such a group again: it has deleted
	// its votes and its log, which other nodes may not have received.
	ended map[string]uint64
}

// A GroupStore is Raft's persistent state for one ownership group.
type GroupStore struct {
	Log       raft.LogStore
	Votes     *VoteStore
	Snapshots raft.SnapshotStore
	// Existing is set if a log or a snapshot already existed.
	Existing bool
}

// OpenGroups opens or creates the files of the ownership groups. The error wraps ErrLogLost if a
// group has a vote but no log or the reverse, or if the directory had groups and has lost a file.
func (d *DataDir) OpenGroups(raftLog *slog.Logger) (_ *Groups, err error) {
	dir := d.GroupDir(groupsDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open logs of groups: %w", err)
	}
	g := &Groups{data: d, dir: dir, raftLog: raftLog, sameBoot: sameBoot(dir), records: make(map[string]state.GroupRecord), ended: make(map[string]uint64)}
	had := d.hadGroups()
	if err := cmp.Or(lostBolt(filepath.Join(dir, groupLogsFile), had), missingLog(filepath.Join(dir, groupVotesFile), had)); err != nil {
		return nil, err
	}
	if g.logs, err = openGroupLogs(filepath.Join(dir, groupLogsFile)); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, g.Close())
		}
	}()
	if g.votes, err = openGroupVotes(filepath.Join(dir, groupVotesFile)); err != nil {
		return nil, err
	}
	found, err := g.logs.groups()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, groupLogsFile), err)
	}
	g.logs.addChecksums()
	for id, e := range found {
		switch {
		case e.gone:
			g.ended[id] = e.ended
		case e.ended > 0: // its removal was interrupted
			if err := g.Drop(id, e.ended); err != nil {
				return nil, err
			}
		default:
			g.records[id] = e.record
		}
	}
	// Load all votes before recording this boot. A vote reserved before a reboot must count as
	// cast, even if this process ends before it opens the group.
	for _, id := range g.votes.ids() {
		_, known := g.records[id]
		votes, err := g.votes.open(id, false, g.sameBoot)
		if known && (err == nil || errors.Is(err, ErrLogLost)) {
			continue // Open reports the error
		}
		if err != nil {
			return nil, err
		}
		if term, _ := votes.GetUint64([]byte(keyCurrentTerm)); term > 0 {
			return nil, fmt.Errorf("log of group %s in %s: %w: it does not exist, but this node took part in term %d", id, dir, ErrLogLost, term)
		}
		if err := g.votes.drop(id); err != nil { // its creation was interrupted
			return nil, err
		}
	}
	return g, noteBoot(dir)
}

// Records returns the groups that have a log on this node, sorted by ID.
func (g *Groups) Records() []state.GroupRecord {
	return slices.SortedFunc(maps.Values(g.records), func(a, b state.GroupRecord) int { return strings.Compare(a.ID, b.ID) })
}

// Open opens or creates the store of a group. It returns ErrGroupEnded for a dropped group.
func (g *Groups) Open(r state.GroupRecord) (s GroupStore, err error) {
	if err := checkGroupID(r.ID); err != nil {
		return s, err
	}
	if _, ended := g.ended[r.ID]; ended {
		return s, ErrGroupEnded
	}
	_, known := g.records[r.ID]
	if !known {
		if err := g.data.noteGroups(); err != nil {
			return s, err
		}
		// Create the vote first. A vote without a log or a term is harmless after a crash.
		if s.Votes, err = g.votes.open(r.ID, true, g.sameBoot); err != nil {
			return s, err
		}
		if err := g.logs.create(r); err != nil {
			return s, err
		}
		g.records[r.ID] = r
	}
	log := checkedLog{groupLog{g.logs, []byte(r.ID)}, filepath.Join(g.dir, groupLogsFile)}
	snapshots, err := openSnapshots(g.snapshots(r.ID), g.raftLog)
	if err != nil {
		return s, fmt.Errorf("open snapshots of group %s: %w", r.ID, err)
	}
	s.Log, s.Snapshots = log, snapshots
	have, err := examineLog(log, snapshots, false, 0)
	if err != nil {
		return s, fmt.Errorf("log of group %s: %w", r.ID, err)
	}
	s.Existing = !have.empty()
	if known {
		if s.Votes, err = g.votes.open(r.ID, have.empty(), g.sameBoot); err != nil {
			return s, err
		}
		if term, _ := s.Votes.GetUint64([]byte(keyCurrentTerm)); term > 0 && have.empty() && len(r.Voters) > 0 {
			// Raft takes part in no term before its log has a configuration. This node may have
			// been about to get its first configuration from a leader, and then it has not voted.
			if s.Votes.MayHaveVotedIn() > 0 {
				return s, fmt.Errorf("log of group %s: %w: it is empty, but this node voted in term %d", r.ID, ErrLogLost, s.Votes.MayHaveVotedIn())
			}
		}
	}
	return s, s.Votes.atLeast(have.lastTerm)
}

// checkGroupID rejects an ID that the state machine cannot have created, because the ID is used as
// a directory name.
func checkGroupID(id string) error {
	if !state.GroupID.MatchString(id) {
		return fmt.Errorf("%.80q is not a valid group ID", id)
	}
	return nil
}

// hadGroups reports whether this node ever took part in an ownership group. If so, a missing log
// file or vote file means lost data.
func (d *DataDir) hadGroups() bool {
	_, err := os.Lstat(d.file(hadGroupsFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// noteGroups records that this node has groups. It is called before the first group is created.
func (d *DataDir) noteGroups() error {
	if d.hadGroups() {
		return nil
	}
	for _, dir := range []string{d.GroupDir(groupsDir), filepath.Join(d.path, RaftDir)} {
		if err := atomicfile.SyncDir(dir); err != nil {
			return fmt.Errorf("write data directory: %w", err)
		}
	}
	return d.write(hadGroupsFile, struct {
		Groups bool `json:"groups"`
	}{true})
}

func (g *Groups) snapshots(id string) string { return filepath.Join(g.dir, id) }

// Drop removes the data of a group that this version of the default group's state no longer has.
// Only a marker remains. An interrupted Drop is repeated at the next start.
func (g *Groups) Drop(id string, version uint64) error {
	if err := checkGroupID(id); err != nil {
		return err
	}
	delete(g.records, id)
	g.ended[id] = version
	err := g.logs.end(id, version)
	if err == nil {
		err = g.votes.drop(id)
	}
	if err == nil {
		err = os.RemoveAll(g.snapshots(id))
	}
	if err == nil {
		err = g.logs.remove(id)
	}
	if err != nil {
		return fmt.Errorf("remove group %s: %w", id, err)
	}
	return nil
}

// Forget removes the markers of groups that ended up to this version of the default group's state.
// version must be the one from which the node starts, so that it never replays an older state.
func (g *Groups) Forget(version uint64) error {
	for id, at := range g.ended {
		if at > version {
			continue
		}
		if err := g.logs.forget(id); err != nil {
			return fmt.Errorf("forget group %s: %w", id, err)
		}
		delete(g.ended, id)
	}
	return nil
}

// TestWrite checks that the groups' files can be written, and writes the terms that a disk fault
// has left in memory.
func (g *Groups) TestWrite() error {
	if err := TestWrite(g.dir); err != nil {
		return err
	}
	if err := g.logs.update(func(*bbolt.Tx) error { return nil }); err != nil {
		return fmt.Errorf("test log of groups: %w", err)
	}
	return g.votes.rewrite()
}

// Close closes the files.
func (g *Groups) Close() error {
	var err error
	if g.logs != nil {
		err = g.logs.db.Close()
	}
	if g.votes != nil {
		err = errors.Join(err, g.votes.close())
	}
	return err
}
