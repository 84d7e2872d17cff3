package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A VoteStore stores Raft's term and vote, and implements raft.StableStore. These three small
// values are written several times in each election, while the address is down. One record and one
// fdatasync take a fraction of the time of a B+tree commit.
//
// The file has two slots, so an interrupted write leaves the previous record intact. A synced record
// is copied into the other slot, so that damage to one slot loses no vote. The log itself is in raft-boltdb.
type VoteStore struct {
	// Failed, if not nil, is called for each failed write. Set it before the first write.
	Failed func(error)

	// file holds the slots at offset base. Several stores may share the file. When sync returns,
	// all earlier writes to the file are on disk.
	file   *os.File
	base   int64
	sync   func() error
	shared bool // the owner of a shared file closes it

	// syncing serializes the writes that sync. It is taken before mu.
	syncing sync.Mutex

	mu      sync.Mutex
	seq     uint64
	synced  int64 // slot whose content is on disk
	current voteRecord
	// written is the encoding of the newest record in the file.
	written []byte
	// reserving is set while Reserve syncs without mu. Neither slot may be written meanwhile.
	reserving bool
	// unsure is set after a failed write, when the content on disk is unknown.
	unsure bool
	// behind is set while the current term is only in memory. Heartbeats read
	// it without mu, which is held during a sync.
	behind atomic.Bool
}

// voteRecord is Raft's state that must survive a crash (Raft thesis, figure 3.1), and the vote that
// is reserved for an imminent election.
type voteRecord struct {
	term uint64
	vote ballotPaper
	// ahead is the reserved vote. It is on disk when Reserve returns. It is for a later term than
	// vote, or is equal to vote, or is obsolete.
	ahead ballotPaper
}

type ballotPaper struct {
	term      uint64
	candidate []byte
}

const (
	voteMagic    = "rvipvot2"
	voteMagic1   = "rvipvote" // old format without a reserved vote; only read
	voteSlot     = 4096       // a slot never shares a disk block with the other one
	voteHeader   = 8 + 8      // sequence, term
	paperHeader  = 8 + 2      // term, length of the candidate
	maxCandidate = 1024
)

// The keys that Raft uses (hashicorp/raft raft.go).
const (
	keyCurrentTerm  = "CurrentTerm"
	keyLastVoteTerm = "LastVoteTerm"
	keyLastVoteCand = "LastVoteCand"
)

// errNotFound has the text that Raft expects of a store without the key.
var errNotFound = errors.New("not found")

// openVoteStore opens the vote file. If fresh is true, meaning that there is no log, it creates a
// missing file. A missing file next to a log means a lost vote. sameBoot says that the machine has
// not crashed since the file was last written.
func openVoteStore(path string, fresh, sameBoot bool) (*VoteStore, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if !fresh {
			return nil, fmt.Errorf("open %s: %w", path, ErrLogLost)
		}
		return makeVoteStore(path)
	}
	if err != nil {
		return nil, fmt.Errorf("open vote: %w", err)
	}
	s := ownVote(f)
	if err := s.load(sameBoot); err != nil {
		f.Close()
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return s, nil
}

// ownVote returns a store that does not share its file.
func ownVote(f *os.File) *VoteStore {
	return &VoteStore{file: f, sync: func() error { return unix.Fdatasync(int(f.Fd())) }}
}

// makeVoteStore never leaves a file without a valid slot. The file gets its full length, so that later writes change no metadata.
func makeVoteStore(path string) (*VoteStore, error) {
	slot := make([]byte, voteSlot)
	copy(slot, encodeVote(1, voteRecord{}))
	if err := atomicfile.WritePrivately(path, bytes.Repeat(slot, 2)); err != nil {
		return nil, fmt.Errorf("make vote: %w", err)
	}
	return openVoteStore(path, false, true)
}

// load reads the newest valid slot.
func (s *VoteStore) load(sameBoot bool) error {
	found, broken, sequences := false, false, make(map[uint64]int)
	buf := make([]byte, voteSlot)
	for slot := range int64(2) {
		if _, err := s.file.ReadAt(buf, s.base+slot*voteSlot); errors.Is(err, io.EOF) {
			return fmt.Errorf("%w: the file is cut short", ErrLogLost)
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrLogLost, err)
		}
		seq, r, ok := decodeVote(buf)
		if ok {
			sequences[seq]++
		}
		neverWritten := len(bytes.TrimLeft(buf, "\x00")) == 0
		broken = broken || !ok && !neverWritten
		if ok && (!found || seq > s.seq) {
			s.seq, s.current, s.synced, found = seq, r, slot, true
		}
	}
	if !found {
		return fmt.Errorf("%w: no valid record of the vote", ErrLogLost)
	}
	if broken && sameBoot { // only a power loss tears a write, and the slot may have had a newer term
		return fmt.Errorf("%w: a record of the vote is damaged", ErrLogLost)
	}
	if err := s.sync(); err != nil { // it may be in memory only
		return fmt.Errorf("write vote: %w", err)
	}
	s.written = encodeVote(s.seq, s.current)
	if sequences[s.seq] == 1 {
		s.mirror()
	}
	if r, changed := s.current.found(sameBoot); changed {
		return s.change(true, func(c *voteRecord) { *c = r })
	}
	return nil
}

// found returns the record that a new process must assume when it finds r on disk. If the term of a
// reserved vote was reached, the vote may have been cast. After a machine crash, the disk does not
// show whether that term was reached. In both cases the vote counts as cast and its term as
// reached, because a node that has voted in a term must not follow a leader of an older term.
func (r voteRecord) found(sameBoot bool) (now voteRecord, changed bool) {
	switch {
	case r.ahead.term == 0:
		return r, false
	case r.ahead.term > r.term && sameBoot:
		return r, false // the reserved term was not reached
	case r.ahead.term >= r.term && r.ahead.term > r.vote.term:
		return voteRecord{term: r.ahead.term, vote: r.ahead}, true
	}
	r.ahead = ballotPaper{}
	return r, true
}

func encodeVote(seq uint64, r voteRecord) []byte {
	b := make([]byte, 0, len(voteMagic)+voteHeader+2*paperHeader+len(r.vote.candidate)+len(r.ahead.candidate)+4)
	b = append(b, voteMagic...)
	b = binary.BigEndian.AppendUint64(b, seq)
	b = binary.BigEndian.AppendUint64(b, r.term)
	for _, p := range []ballotPaper{r.vote, r.ahead} {
		b = binary.BigEndian.AppendUint64(b, p.term)
		b = binary.BigEndian.AppendUint16(b, uint16(len(p.candidate)))
		b = append(b, p.candidate...)
	}
	return binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b))
}

func decodeVote(b []byte) (seq uint64, r voteRecord, ok bool) {
	whole := b
	if len(b) < len(voteMagic)+voteHeader {
		return 0, r, false
	}
	var papers []*ballotPaper
	switch string(b[:len(voteMagic)]) {
	case voteMagic:
		papers = []*ballotPaper{&r.vote, &r.ahead}
	case voteMagic1:
		papers = []*ballotPaper{&r.vote}
	default:
		return 0, r, false
	}
	b = b[len(voteMagic):]
	seq, r.term = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	b = b[voteHeader:]
	for _, p := range papers {
		if len(b) < paperHeader {
			return 0, r, false
		}
		p.term = binary.BigEndian.Uint64(b)
		n := int(binary.BigEndian.Uint16(b[8:]))
		b = b[paperHeader:]
		if n > maxCandidate || len(b) < n {
			return 0, r, false
		}
		p.candidate = append([]byte(nil), b[:n]...)
		b = b[n:]
	}
	if len(b) < 4 || crc32.ChecksumIEEE(whole[:len(whole)-len(b)]) != binary.BigEndian.Uint32(b) {
		return 0, r, false
	}
	return seq, r, true
}

// write stores the current record. It then survives a crash of the process, and with sync also a
// crash of the machine.
func (s *VoteStore) write(sync bool) (err error) {
	defer func() {
		s.unsure = err != nil || s.unsure && !sync
		if err == nil {
			s.behind.Store(false)
		}
	}()
	// Do not overwrite the synced slot until the other slot is synced.
	slot := 1 - s.synced
	record := encodeVote(s.seq+1, s.current)
	if _, err := s.file.WriteAt(record, s.base+slot*voteSlot); err != nil {
		return fmt.Errorf("write vote: %w", err)
	}
	s.seq, s.written = s.seq+1, record
	if sync {
		if err := s.sync(); err != nil {
			return fmt.Errorf("write vote: %w", err)
		}
		s.synced = slot
		s.mirror()
	}
	return nil
}

// mirror copies the synced record into the other slot, without a sync. If that fails, the record is safe all the same.
func (s *VoteStore) mirror() { _, _ = s.file.WriteAt(s.written, s.base+(1-s.synced)*voteSlot) }

// change writes a changed record; on an error the old one stays in force.
func (s *VoteStore) change(sync bool, f func(*voteRecord)) error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changeLocked(sync, f)
}

// changeLocked is change with mu held.
func (s *VoteStore) changeLocked(sync bool, f func(*voteRecord)) error {
	old := s.current
	f(&s.current)
	if err := s.write(sync); err != nil {
		s.current = old
		return s.fail(err)
	}
	return nil
}

// fail reports a failed write and returns its error.
func (s *VoteStore) fail(err error) error {
	if s.Failed != nil {
		s.Failed(err)
	}
	return err
}

// Rewrite writes the current record again, to test whether the file can be written.
func (s *VoteStore) Rewrite() error { return s.change(true, func(*voteRecord) {}) }

// Reserve writes a vote for candidate in term before the vote is requested, so that Raft need not
// wait for the disk when it votes. A reservation is not a promise: Raft may vote for another
// candidate, or not at all. It counts as a cast vote only after a crash, when the outcome is
// unknown.
func (s *VoteStore) Reserve(term uint64, candidate []byte) error {
	if len(candidate) == 0 || len(candidate) > maxCandidate {
		return fmt.Errorf("write vote: candidate of %d bytes; must be 1 to %d", len(candidate), maxCandidate)
	}
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	over := term <= s.current.term || term <= s.current.vote.term
	if over {
		return nil
	}
	before := s.current
	if err := s.changeLocked(false, func(r *voteRecord) { r.ahead = ballotPaper{term, bytes.Clone(candidate)} }); err != nil {
		return err
	}
	// On a slow disk the election starts during this sync. Raft must reach the new term at once, or
	// the old leader would withdraw its release.
	s.reserving = true
	s.mu.Unlock()
	err := s.sync()
	s.mu.Lock()
	s.reserving, s.unsure = false, err != nil
	if err != nil {
		s.current.ahead = before.ahead
		return s.fail(fmt.Errorf("write vote: %w", err))
	}
	s.synced = 1 - s.synced
	s.mirror()
	if s.Saved() {
		return nil
	}
	// Write that term, but not a vote that has no candidate yet: it would hide the reserved one.
	begun := s.current.vote
	err = s.changeLocked(false, func(r *voteRecord) { r.vote = before.vote })
	s.current.vote = begun
	return err
}

// Set implements raft.StableStore.
func (s *VoteStore) Set(key, val []byte) error {
	if string(key) != keyLastVoteCand {
		return fmt.Errorf("write vote: unknown key %q", key)
	}
	if len(val) > maxCandidate {
		return fmt.Errorf("write vote: candidate of %d bytes; must be at most %d", len(val), maxCandidate)
	}
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if ahead := s.current.ahead; ahead.term > 0 && ahead.term == s.current.vote.term && !s.unsure && bytes.Equal(ahead.candidate, val) {
		s.current.vote.candidate = bytes.Clone(val) // Reserve has already written it to disk
		return nil
	}
	return s.changeLocked(true, func(r *voteRecord) {
		r.vote.candidate = bytes.Clone(val)
		if r.ahead.term <= r.vote.term {
			r.ahead = ballotPaper{}
		}
	})
}

// atLeast raises the current term to term. After a machine crash the log may be ahead of the stored
// term, because a term without a vote is not synced. A node that has an entry of a term must not
// follow a leader of an older term.
func (s *VoteStore) atLeast(term uint64) error {
	if now, _ := s.GetUint64([]byte(keyCurrentTerm)); now >= term {
		return nil
	}
	return s.change(true, func(r *voteRecord) { r.term = term })
}

// Saved reports whether the current term would survive a restart of the process.
func (s *VoteStore) Saved() bool { return !s.behind.Load() }

// MayHaveVotedIn returns the highest term in which this node has voted or reserved a vote.
func (s *VoteStore) MayHaveVotedIn() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.current.vote.term, s.current.ahead.term)
}

// Get implements raft.StableStore.
func (s *VoteStore) Get(key []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if string(key) != keyLastVoteCand || len(s.current.vote.candidate) == 0 {
		return nil, errNotFound
	}
	return bytes.Clone(s.current.vote.candidate), nil
}

// SetUint64 implements raft.StableStore. It never waits for a sync.
//
// The term of a vote is kept only in memory, because Raft sets the candidate before it sends the
// vote. A crash in between loses a vote that no candidate received.
//
// A term without a vote is written but not synced. It survives a crash of the process, but a crash
// of the machine may lose it. That is safe for four reasons. First, this node cannot vote twice in
// a term: a vote is synced with its term or was reserved, and does not go to another candidate
// after a crash. Second, no candidate of that or an older term can win with this node's help,
// because a majority has votes of that term on disk and refuses it. Third, the node recovers any
// term of which it has log entries (atLeast). Fourth, the start-up promise of a process, which also
// uses the term, has long ended when a machine has rebooted.
//
// A term that cannot be written is kept in memory. SetUint64 returns no error then, because Raft
// would panic. The node might forget that term, so it takes no part in it (see Saved). It does not
// vote, because a vote is written with its term, and it does not acknowledge a leader.
func (s *VoteStore) SetUint64(key []byte, val uint64) error {
	switch string(key) {
	case keyCurrentTerm:
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.reserving || s.changeLocked(false, func(r *voteRecord) { r.term = val }) != nil {
			s.current.term = val // Reserve will write it, or changeLocked has reported the failure
			s.behind.Store(true)
		}
		return nil
	case keyLastVoteTerm:
		s.mu.Lock()
		defer s.mu.Unlock()
		if val != s.current.vote.term {
			// Clear the candidate, so that the old vote does not look like a vote in the new term.
			s.current.vote = ballotPaper{term: val}
		}
		return nil
	}
	return fmt.Errorf("write vote: unknown key %q", key)
}

// GetUint64 implements raft.StableStore.
func (s *VoteStore) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v := uint64(0)
	switch string(key) {
	case keyCurrentTerm:
		v = s.current.term
	case keyLastVoteTerm:
		v = s.current.vote.term
	}
	if v == 0 {
		return 0, errNotFound
	}
	return v, nil
}

// Close closes the file.
func (s *VoteStore) Close() error {
	if s.shared {
		return nil
	}
	if err := s.file.Close(); !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}
