package store

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// successorFile records that the cluster has started a later epoch than the node's own.
const successorFile = "successor.json"

// A Successor is the newest epoch that a node has learned of, if that is later than its own. A node
// with a successor neither votes nor owns addresses.
type Successor struct {
	Epoch identity.Recovery `json:"epoch"`
	// From names the source of the information, and At is the time it arrived.
	From string    `json:"from"`
	At   time.Time `json:"at"`
	// Invited is the node's identity in the new epoch, or nil if the node was left out. The epoch
	// may not have started yet.
	Invited *Invitation `json:"invited,omitempty"`
}

// An Invitation asks a node to take part in the next epoch.
type Invitation struct {
	NodeID string `json:"node_id"`
	// Founder is the HOST:PORT of the node that starts the epoch.
	Founder   string                 `json:"founder"`
	Heartbeat state.HeartbeatSetting `json:"heartbeat"`
}

// Successor reads the stored successor. It returns nil if there is none.
func (d *DataDir) Successor() (*Successor, error) {
	var s Successor
	err := d.read(successorFile, &s)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// WriteSuccessor stores the successor, or deletes it if s is nil.
func (d *DataDir) WriteSuccessor(s *Successor) error {
	if s != nil {
		return d.write(successorFile, s)
	}
	if err := os.Remove(d.file(successorFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("write data directory: %w", err)
	}
	return atomicfile.SyncDir(d.path)
}

// SetEpoch records the epoch to which a node without a log has been admitted.
func (d *DataDir) SetEpoch(e identity.Recovery) error {
	id, err := d.Identity()
	if err != nil || id.Epoch == e {
		return err
	}
	id.Epoch = e
	return d.write(identityFile, id)
}

// A FirstLog is a group's log at the start of an epoch: a snapshot with one voter.
type FirstLog struct {
	Term  uint64
	State *state.State
}

// BeginLogs writes the logs of all groups into a directory that has none. The default group must be
// first in logs. node and address identify the only voter.
func (d *DataDir) BeginLogs(node, address string, logs []FirstLog, log *slog.Logger) (err error) {
	voter := raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(node), Address: raft.ServerAddress(address)}}}
	dir := d.GroupDir(state.DefaultGroup)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("begin log: %w", err)
	}
	snapshots, err := openSnapshots(dir, log)
	if err != nil {
		return fmt.Errorf("begin log: %w", err)
	}
	if err := writeSnapshot(snapshots, logs[0], voter); err != nil {
		return err
	}
	votes, err := makeVoteStore(dir + "/vote")
	if err != nil {
		return err
	}
	if err := errors.Join(votes.atLeast(logs[0].Term), votes.Close()); err != nil {
		return err
	}
	disk, err := Open(dir, false, logs[0].State.Version, log)
	if err != nil {
		return err
	}
	if err := disk.Close(); err != nil {
		return err
	}
	if len(logs) == 1 {
		return nil
	}
	groups, err := d.OpenGroups(log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, groups.Close()) }()
	for _, l := range logs[1:] {
		s, err := groups.Open(logs[0].State.Groups[l.State.Group])
		if err != nil {
			return err
		}
		if err := errors.Join(writeSnapshot(s.Snapshots, l, voter), s.Votes.atLeast(l.Term)); err != nil {
			return err
		}
	}
	return nil
}

func writeSnapshot(into raft.SnapshotStore, l FirstLog, c raft.Configuration) error {
	sink, err := into.Create(raft.SnapshotVersionMax, l.State.Version, l.Term, c, l.State.Version, peersByAddress{})
	if err != nil {
		return fmt.Errorf("begin log: %w", err)
	}
	if err := l.State.Write(sink); err != nil {
		return errors.Join(fmt.Errorf("begin log: %w", err), sink.Cancel())
	}
	return sink.Close()
}

// peersByAddress implements the part of raft.Transport that a snapshot store uses.
type peersByAddress struct{ raft.Transport }

// EncodePeer implements raft.Transport.
func (peersByAddress) EncodePeer(_ raft.ServerID, address raft.ServerAddress) []byte {
	return []byte(address)
}
