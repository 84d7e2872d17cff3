package outage

import (
	"errors"
	"io/fs"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file keeps a Log across a restart. Nothing waits for its disk, and nothing but the history depends on it.

// savedWithin is how long a daemon that stops waits for the disk.
const savedWithin = 500 * time.Millisecond

// stored is the content of the file.
type stored struct {
	// Node is the ID of the writer. An older release leaves the file in place when the machine joins again.
	Node      string       `json:"node"`
	Moves     []state.Move `json:"moves,omitempty"`
	Unplugged []state.Move `json:"unplugged,omitempty"`
	Notes     []note       `json:"notes,omitempty"`
	Outages   []Offer      `json:"outages,omitempty"`
}

func (s stored) entries() int {
	return len(s.Moves) + len(s.Unplugged) + len(s.Notes) + len(s.Outages)
}

type file struct {
	dir     *store.DataDir // nil if nothing is saved
	log     *slog.Logger
	writer  wait.Background
	last    stored
	savedAt time.Time
}

// Open reads what a node's previous daemon has left in a directory, and makes the log save itself there.
func (l *Log) Open(dir *store.DataDir, nodeID string, log *slog.Logger) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file.dir, l.file.log, l.file.last = dir, log, stored{Node: nodeID}
	var s stored
	err := dir.Backlog(&s)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("ignoring a damaged file of the data directory", "error", err)
	}
	if err != nil || s.Node != nodeID {
		return
	}
	l.moves, l.unplugged, l.notes = slices.Clone(s.Moves), slices.Clone(s.Unplugged), slices.Clone(s.Notes)
	for _, o := range s.Outages {
		l.all = append(l.all, o.outage())
	}
	l.file.last = s
}

// save writes the log if it has changed. l.mu is held.
func (l *Log) save(now time.Time) {
	f := &l.file
	s := stored{Node: f.last.Node, Moves: slices.Clone(l.moves), Unplugged: slices.Clone(l.unplugged), Notes: slices.Clone(l.notes)}
	var pause time.Duration
	for _, o := range l.all {
		if !o.notable() {
			continue
		}
		s.Outages = append(s.Outages, o.offer())
		if lasts := now.Sub(o.until) < outagePoll/2; lasts { // an outage of days must not wear the disk
			pause = max(pause, min(max(o.until.Sub(o.from)/20, time.Second), time.Minute))
		}
	}
	sameCount := s.entries() == f.last.entries()
	canWait := s.entries() == 0 || now.Sub(f.savedAt) < pause || reflect.DeepEqual(s, f.last)
	if f.dir == nil || sameCount && canWait {
		return
	}
	f.last, f.savedAt = s, now
	dir, log := f.dir, f.log
	var content any
	if s.entries() > 0 {
		content = s
	}
	f.writer.Start(func() error {
		err := dir.WriteBacklog(content)
		if err != nil { // status reports the disk
			log.Debug("cannot save the entries that the history lacks", "error", err)
		}
		return err
	})
}

func (l *Log) saveChanges() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.save(time.Now())
}

// close saves the log for the last time.
func (l *Log) close() {
	l.mu.Lock()
	l.file.savedAt = time.Time{}
	l.save(time.Now())
	l.file.dir = nil
	l.mu.Unlock()
	_ = l.file.writer.Wait(savedWithin) // save logs its errors
}
