package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// probeEvery is the interval of the test write. It overwrites one block, 24 MB a day, which
	// suits an SD card.
	probeEvery = 15 * time.Second
	// probeHangs is how long a test write may take before the disk counts as failed.
	probeHangs = 10 * time.Second
	// SlowSync is the duration of a sync from which it delays a failover noticeably.
	SlowSync = 250 * time.Millisecond
)

// DiskHealth says whether a node could write a vote now.
type DiskHealth struct {
	// Fault says why it could not, or is "".
	Fault string `json:"fault,omitempty"`
	// Sync is the duration of a write and its sync: the shorter of the last two, so that a single
	// slow one raises no alarm. It is 0 before the second.
	Sync time.Duration `json:"sync,omitempty"`
}

// A DiskProbe tests the disk of an idle voter, which would otherwise write nothing until its vote
// is needed. Unlike a DiskWatch it only reports. An owner needs no disk to keep its lease, and must
// keep its addresses when all disks fail at once.
type DiskProbe struct {
	dir string
	log *slog.Logger
	// check finds a read-only file system without writing. write is the test write.
	check, write func() error

	mu    sync.Mutex
	began time.Time // of the test in progress, or zero
	err   error
	took  [2]time.Duration // newest first
}

// ProbeDisk returns a DiskProbe for a group's directory. It has its own file, so that no vote
// waits for it.
func ProbeDisk(dir string, log *slog.Logger) *DiskProbe {
	return &DiskProbe{
		dir: dir, log: cmp.Or(log, slog.New(slog.DiscardHandler)),
		check: func() error { return checkWritable(filepath.Join(dir, "vote")) },
		write: func() error { return writeBlock(filepath.Join(dir, "probe")) },
	}
}

// checkWritable fails if a file is read-only or immutable even for a process that has it open.
func checkWritable(path string) error {
	if err := unix.Access(path, unix.W_OK); errors.Is(err, unix.EROFS) || errors.Is(err, unix.EPERM) {
		return err
	}
	return nil
}

// writeBlock writes a file in the way that a vote is written.
func writeBlock(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// Some file systems skip a write that changes nothing.
	if _, err = f.WriteAt([]byte(time.Now().UTC().Format(time.RFC3339)), 0); err == nil {
		err = unix.Fdatasync(int(f.Fd()))
	}
	return errors.Join(err, f.Close())
}

// Run tests the disk until ctx is done.
func (p *DiskProbe) Run(ctx context.Context) {
	ticks := wait.NewTicker(time.Second)
	defer ticks.Stop()
	for due := time.Now(); ctx.Err() == nil; {
		if write := !time.Now().Before(due); !p.test(write) {
			due = time.Now()
		} else if write {
			due = time.Now().Add(probeEvery)
		}
		select {
		case <-ticks.C:
		case <-ctx.Done():
		}
	}
}

// test checks the disk, and makes a test write if write is set. It returns false if the result
// calls for another write soon.
func (p *DiskProbe) test(write bool) (settled bool) {
	began := time.Now()
	p.mu.Lock()
	p.began = began
	p.mu.Unlock()
	err := p.check()
	if err == nil && write {
		err = p.write()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && write {
		p.took = [2]time.Duration{max(time.Since(began), 1), p.took[0]}
	}
	switch {
	case err != nil && p.err == nil:
		p.log.Error("a test write has failed: this node could not vote in a failover", "dir", p.dir, "error", err)
	case err == nil && p.err != nil:
		p.log.Info("the disk can be written again", "dir", p.dir)
	}
	p.began, p.err = time.Time{}, err
	return err == nil && p.took[1] > 0 && (p.took[0] < SlowSync || p.took[1] >= SlowSync)
}

// Health returns the result of the tests. It never waits for the disk.
func (p *DiskProbe) Health() DiskHealth {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := DiskHealth{Sync: min(p.took[0], p.took[1])}
	switch {
	case p.err != nil:
		h.Fault = fmt.Sprintf("a test write in %s failed: %s", p.dir, reasonOf(p.err))
	case p.took[0] > probeHangs || !p.began.IsZero() && time.Since(p.began) > probeHangs:
		h.Fault = fmt.Sprintf("a test write in %s takes more than %s", p.dir, probeHangs)
	}
	return h
}
