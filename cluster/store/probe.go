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
	probeFile = "probe"
	// probeEvery is the interval of the test write. It overwrites one block, 24 MB a day, which
	// suits an SD card.
	probeEvery = 15 * time.Second
	// probeHangs is how long a test write may take before the disk counts as failed.
	probeHangs = 10 * time.Second
	// tryWithin is how long Try waits. A read-only disk refuses a write at once.
	tryWithin = 50 * time.Millisecond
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
	// Full means that the file system has almost no free space. The logs then use their reserved room.
	Full bool `json:"full,omitempty"`
}

// A DiskProbe tests the disk of an idle voter, which would otherwise write nothing until its vote
// is needed. Unlike a DiskWatch it only reports. An owner needs no disk to keep its lease, and must
// keep its addresses when all disks fail at once. Each test write also renews the room of the logs.
type DiskProbe struct {
	dir string
	log *slog.Logger
	// check finds a read-only file system without writing. write is the test write.
	check, write func() error
	// tries carries the requests of Try to Run, so that a disk that hangs holds up no caller.
	tries chan chan error

	mu    sync.Mutex
	began time.Time // of the test in progress, or zero
	err   error
	full  bool
	took  [2]time.Duration // newest first
}

// ProbeDisk returns a DiskProbe for a group's directory. It has its own file, so that no vote
// waits for it.
func ProbeDisk(dir string, log *slog.Logger) *DiskProbe {
	return &DiskProbe{
		dir: dir, log: cmp.Or(log, slog.New(slog.DiscardHandler)), tries: make(chan chan error),
		check: func() error { return checkWritable(filepath.Join(dir, "vote")) },
		write: func() error {
			return cmp.Or(
				writeBlock(filepath.Join(dir, probeFile), true),
				reserveLog(filepath.Join(dir, "raft.db")),
				reserveLog(filepath.Join(filepath.Dir(dir), groupsDir, groupLogsFile)),
			)
		},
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
func writeBlock(path string, sync bool) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// Some file systems skip a write that changes nothing.
	if _, err = f.WriteAt([]byte(time.Now().UTC().Format(time.RFC3339)), 0); err == nil && sync {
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
		p.serveTries(ctx, ticks.C)
	}
}

func (p *DiskProbe) serveTries(ctx context.Context, until <-chan time.Time) {
	for {
		select {
		case result := <-p.tries:
			if mayBeRepaired := p.Health().Fault != ""; mayBeRepaired {
				p.test(true)
			}
			result <- cmp.Or(p.check(), writeBlock(filepath.Join(p.dir, probeFile), false))
		case <-until:
			return
		case <-ctx.Done():
			return
		}
	}
}

// Try makes a test write now, without a sync. It returns DiskHealth.Fault, which is "" for a disk that is only slow.
func (p *DiskProbe) Try() (fault string) {
	result, late := make(chan error, 1), time.After(tryWithin)
	for request := p.tries; ; request = nil {
		select {
		case request <- result:
		case err := <-result:
			if err != nil {
				return p.faultOf(err)
			}
			return p.Health().Fault
		case <-late:
			return p.Health().Fault
		}
	}
}

func (p *DiskProbe) faultOf(err error) string {
	return fmt.Sprintf("a test write in %s failed: %s", p.dir, reasonOf(err))
}

// test checks the disk, and makes a test write if write is set. It returns false if the result
// calls for another write soon.
func (p *DiskProbe) test(write bool) (settled bool) {
	began := time.Now()
	p.mu.Lock()
	p.began = began
	p.mu.Unlock()
	full, err := freeSpace(p.dir) < logRoom, p.check()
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
	p.began, p.err, p.full = time.Time{}, err, full
	return err == nil && p.took[1] > 0 && (p.took[0] < SlowSync || p.took[1] >= SlowSync)
}

// Health returns the result of the tests. It never waits for the disk.
func (p *DiskProbe) Health() DiskHealth {
	p.mu.Lock()
	defer p.mu.Unlock()
	h := DiskHealth{Sync: min(p.took[0], p.took[1]), Full: p.full}
	switch {
	case p.err != nil:
		h.Fault = p.faultOf(p.err)
	case p.took[0] > probeHangs || !p.began.IsZero() && time.Since(p.began) > probeHangs:
		h.Fault = fmt.Sprintf("a test write in %s takes more than %s", p.dir, probeHangs)
	}
	return h
}
