// Package backup reads and writes backup files. A backup holds everything needed to recover a
// cluster: its replicated state, and the history and terms of its ownership groups.
//
// No name of this package is stable, because neither docs/dev/embedding.md nor an example shows one. All
// may change in any release.
package backup

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A backup file has a line with the magic string and the version, a line with the SHA-256 of the
// body, and the body: a Backup as gzip-compressed JSON.
const (
	magic   = "raftvip-backup/"
	version = "1"
	// MaxSize limits the size of a file in bytes, and maxContent its size after decompression.
	MaxSize    = 64 << 20
	maxContent = 256 << 20
)

// Errors that Decode wraps.
var (
	ErrForeign = errors.New("the file is not a raftvip backup")
	ErrDamaged = errors.New("the backup is damaged or truncated")
	ErrNewer   = errors.New("the backup was made by a newer version of raftvip")
)

// A Backup is one node's copy of the cluster's replicated state.
type Backup struct {
	ClusterID string    `json:"cluster_id"`
	Node      string    `json:"node"` // name of the node that made the backup
	Made      time.Time `json:"made"`
	// Secret is the cluster secret, or "" if the backup was made without it.
	Secret string `json:"secret,omitempty"`
	// Logs has one entry for each group. The default group is first.
	Logs []Log `json:"logs"`
	// Files has the node's configuration file, and then the files that it includes.
	Files []File `json:"files,omitempty"`
}

// A File is a copy of a configuration file.
type File struct {
	Path    string `json:"path"`
	Content []byte `json:"content"`
}

// A Log describes the end of one group's Raft log on a node.
type Log struct {
	// Term and Index identify the last entry.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Newest is the highest term in which the node has taken part.
	Newest uint64 `json:"newest"`
	// State is the state after the last entry is applied.
	State *state.State `json:"-"`
}

// Newer reports whether l is more up to date than o (Raft thesis, 3.6.1).
func (l Log) Newer(o Log) bool {
	return cmp.Or(cmp.Compare(l.Term, o.Term), cmp.Compare(l.Index, o.Index)) > 0
}

// Default returns the log of the default group.
func (b *Backup) Default() Log { return b.Logs[0] }

// Newest returns a group's most up-to-date log among several backups. Its Newest field is the
// highest of all these backups. ok is false if no backup has a log of the group.
func Newest(group string, all []*Backup) (newest Log, ok bool) {
	term := uint64(0)
	for _, b := range all {
		for _, l := range b.Logs {
			if cmp.Or(l.State.Group, state.DefaultGroup) != group {
				continue
			}
			term = max(term, l.Newest)
			if !ok || l.Newer(newest) {
				newest, ok = l, true
			}
		}
	}
	newest.Newest = term
	return newest, ok
}

// logJSON is the encoding of a Log in the file.
type logJSON struct {
	Log
	State json.RawMessage `json:"state"`
}

type backupJSON struct {
	Backup
	Logs []logJSON `json:"logs"`
}

// Encode returns the content of the backup file.
func (b *Backup) Encode() ([]byte, error) {
	out := backupJSON{Backup: *b}
	for _, l := range b.Logs {
		var s bytes.Buffer
		if err := l.State.Write(&s); err != nil {
			return nil, fmt.Errorf("encode backup: %w", err)
		}
		out.Logs = append(out.Logs, logJSON{l, s.Bytes()})
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(z).Encode(out), z.Close()); err != nil {
		return nil, fmt.Errorf("encode backup: %w", err)
	}
	sum := sha256.Sum256(packed.Bytes())
	return append([]byte(magic+version+"\n"+hex.EncodeToString(sum[:])+"\n"), packed.Bytes()...), nil
}

// Decode parses a backup file. Its errors wrap ErrForeign, ErrDamaged or ErrNewer.
func Decode(data []byte) (*Backup, error) {
	rest, ok := bytes.CutPrefix(data, []byte(magic))
	if !ok {
		return nil, ErrForeign
	}
	v, rest, ok := bytes.Cut(rest, []byte("\n"))
	switch {
	case !ok || len(v) > 8:
		return nil, ErrDamaged
	case string(v) != version:
		return nil, fmt.Errorf("%w: its format is %q, but this version supports %q", ErrNewer, v, version)
	}
	want, packed, _ := bytes.Cut(rest, []byte("\n"))
	if sum := sha256.Sum256(packed); string(want) != hex.EncodeToString(sum[:]) {
		return nil, ErrDamaged
	}
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	text, err := io.ReadAll(io.LimitReader(z, maxContent+1))
	if err != nil || len(text) > maxContent {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, cmp.Or(err, errors.New("it is too large")))
	}
	var in backupJSON
	if err := json.Unmarshal(text, &in); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	b := in.Backup
	b.Logs = nil
	for _, l := range in.Logs {
		s, err := state.Read(bytes.NewReader(l.State))
		if newer, is := errors.AsType[*state.NewerError](err); is {
			return nil, fmt.Errorf("%w: %s", ErrNewer, newer.Why)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		l.Log.State = s
		b.Logs = append(b.Logs, l.Log)
	}
	return &b, b.check()
}

// check returns an error if a cluster cannot be recovered from b.
func (b *Backup) check() error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
	}
	if len(b.Logs) == 0 || len(b.Logs) > 1+state.MaxGroups {
		return bad("it has %d logs", len(b.Logs))
	}
	for i, l := range b.Logs {
		switch {
		case (i == 0) != (l.State.Group == ""):
			return bad("log %d belongs to the wrong group %.80q", i+1, l.State.Group)
		case max(l.Term, l.Index, l.Newest, l.State.Version) > identity.MaxTerm:
			return bad("a log ends at the invalid index %d or term %d", l.Index, l.Term)
		}
	}
	if id := b.Default().State.ClusterID; id == "" || id != b.ClusterID {
		return bad("its cluster ID is %.80q, but its state has cluster ID %.80q", b.ClusterID, id)
	}
	if b.Secret == "" {
		return nil
	}
	if secret, err := pki.ParseSecret(b.Secret); err != nil || secret.ClusterID() != b.ClusterID {
		return bad("its secret does not belong to cluster %.80q", b.ClusterID)
	}
	return nil
}
