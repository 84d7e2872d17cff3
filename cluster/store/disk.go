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
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// diskTestEvery is the interval of test writes after a write has failed.
	diskTestEvery = time.Second
	// diskTestSize is larger than a log write, so that a disk with only a few free blocks does not
	// pass the test and then fail again.
	diskTestSize = 256 << 10
	// behindTests is the number of consecutive successful tests that clear a fault even though no
	// leader has resent the missed entries. Raft's longest retry interval is 10 s.
	behindTests = 15
)

// A DiskWatch tracks whether this node can write Raft's persistent state. A leader whose log fails
// steps down, but would win the next election and fail again. A node with a disk fault therefore
// neither campaigns nor owns addresses.
type DiskWatch struct {
	dir     string
	log     *slog.Logger
	changed func()
	// test makes a test write after a failure.
	test  func() error
	every time.Duration
	wake  chan struct{} // signals a new fault

	mu     sync.Mutex
	fault  string
	failed uint64 // writes that have failed
	good   int    // successful tests since the last failure
	// behind is set from a failed write of entries until the next successful one. The leader may
	// take seconds to resend the entries, and cannot transfer leadership to this node before that.
	behind bool
}

// WatchDisk returns a DiskWatch for dir. It calls changed when the fault changes, and test to
// make a test write.
func WatchDisk(dir string, log *slog.Logger, changed func(), test func() error) *DiskWatch {
	return &DiskWatch{dir: dir, log: cmp.Or(log, slog.New(slog.DiscardHandler)), changed: changed, test: test, every: diskTestEvery, wake: make(chan struct{}, 1)}
}

// wrote is called when entries have been written.
func (d *DiskWatch) wrote() {
	d.mu.Lock()
	d.behind = false
	ended := d.endLocked()
	d.mu.Unlock()
	d.tell(ended)
}

// endLocked clears the fault if it is over. One successful write is not enough, because the next
// write may be larger.
func (d *DiskWatch) endLocked() bool {
	if d.fault == "" || d.good == 0 || d.behind && d.good < behindTests {
		return false
	}
	d.fault = ""
	return true
}

func (d *DiskWatch) tell(ended bool) {
	if ended {
		d.log.Info("the disk can be written again", "dir", d.dir)
		d.changed()
	}
}

// Note records a failed write of the log or the vote. entry is true for a write of log entries.
func (d *DiskWatch) Note(what string, err error, entry bool) {
	fault := fmt.Sprintf("cannot write the %s in %s: %s", what, d.dir, reasonOf(err))
	d.mu.Lock()
	d.failed++
	d.good, d.behind = 0, d.behind || entry
	news := fault != d.fault
	d.fault = fault
	d.mu.Unlock()
	if !news {
		return
	}
	d.log.Error(fault+": this node can neither lead nor acknowledge a leader", "error", err)
	d.changed()
	wait.Notify(d.wake)
}

// reasonOf returns the system's error within err, without the operation and the path.
func reasonOf(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	return err.Error()
}

// Fault returns why this node cannot write, or "".
func (d *DiskWatch) Fault() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.fault
}

// Broken is like Fault, but returns "" as soon as one test write has succeeded. The node may then
// campaign. Otherwise a cluster in which every disk had failed would never elect a leader.
func (d *DiskWatch) Broken() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.good > 0 {
		return ""
	}
	return d.fault
}

// Run makes test writes during a fault and clears the fault when they succeed. It returns when ctx
// is done.
func (d *DiskWatch) Run(ctx context.Context) {
	tick := time.NewTicker(d.every)
	defer tick.Stop()
	for {
		select {
		case <-d.wake:
		case <-ctx.Done():
			return
		}
		tick.Reset(d.every)
		for d.Fault() != "" {
			select {
			case <-tick.C:
			case <-ctx.Done():
				return
			}
			d.try()
		}
	}
}

func (d *DiskWatch) try() {
	d.mu.Lock()
	before := d.failed
	d.mu.Unlock()
	if err := d.test(); err != nil {
		d.log.Debug("the disk still fails", "dir", d.dir, "error", err)
		d.mu.Lock()
		d.good = 0
		d.mu.Unlock()
		return
	}
	d.mu.Lock()
	first, ended := false, false
	if d.failed == before && d.fault != "" { // otherwise a write failed or the fault ended during the test
		d.good++
		if ended = d.endLocked(); !ended {
			first = d.good == 1
			d.fault = fmt.Sprintf("the log in %s could not be written for a while and is not complete yet", d.dir)
		}
	}
	d.mu.Unlock()
	d.tell(ended)
	if first {
		d.changed()
	}
}

// TestWrite returns an error unless the file system of dir has free space and accepts writes.
func TestWrite(dir string) error {
	f, err := os.OpenFile(filepath.Join(dir, "test.new"), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("test disk: %w", err)
	}
	// Unlink the file first, so that even a crash leaves nothing behind.
	err = os.Remove(f.Name())
	if err == nil {
		_, err = f.Write(make([]byte, diskTestSize))
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("test disk: %w", err)
	}
	return nil
}

// A WatchedStore is a log store that reports its failures to a DiskWatch.
type WatchedStore struct {
	raft.LogStore
	Disk *DiskWatch
}

// StoreLogs implements raft.LogStore.
func (l *WatchedStore) StoreLogs(logs []*raft.Log) error {
	err := l.LogStore.StoreLogs(logs)
	if err != nil {
		l.Disk.Note("log", err, true)
	} else {
		l.Disk.wrote()
	}
	return err
}

// StoreLog implements raft.LogStore.
func (l *WatchedStore) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// DeleteRange implements raft.LogStore.
func (l *WatchedStore) DeleteRange(first, last uint64) error {
	err := l.LogStore.DeleteRange(first, last)
	if err != nil {
		l.Disk.Note("log", err, false)
	}
	return err
}
