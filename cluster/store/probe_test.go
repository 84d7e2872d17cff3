package store

import (
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestDiskProbeWritesPeriodically(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		type disk struct {
			check, write error
			sync         time.Duration
		}
		var now atomic.Pointer[disk]
		var writes atomic.Int64
		p := ProbeDisk("/data", testutil.Logger(t, "a"))
		p.check = func() error { return now.Load().check }
		p.write = func() error {
			writes.Add(1)
			select {
			case <-time.After(now.Load().sync):
			case <-t.Context().Done():
			}
			return now.Load().write
		}
		const ms = time.Millisecond
		now.Store(&disk{sync: ms})
		go p.Run(t.Context())
		if time.Sleep(time.Hour); writes.Load() > 242 {
			t.Errorf("%d writes in an hour", writes.Load())
		}
		for _, step := range []struct {
			name  string
			disk  disk
			after time.Duration
			want  DiskHealth
		}{
			{"read-only", disk{check: syscall.EROFS}, 2 * time.Second, DiskHealth{Fault: "a test write in /data failed: read-only file system", Sync: ms}},
			{"one slow write", disk{sync: 2 * time.Second}, 3500 * ms, DiskHealth{Sync: ms}},
			{"slow", disk{sync: 2 * time.Second}, 3 * time.Second, DiskHealth{Sync: 2 * time.Second}},
			{"fast again", disk{sync: ms}, 17 * time.Second, DiskHealth{Sync: ms}},
			{"syncs fail", disk{write: syscall.EIO}, 17 * time.Second, DiskHealth{Fault: "a test write in /data failed: input/output error", Sync: ms}},
			{"repaired", disk{sync: ms}, 2 * time.Second, DiskHealth{Sync: ms}},
			{"hangs", disk{sync: time.Hour}, 27 * time.Second, DiskHealth{Fault: "a test write in /data takes more than 10s", Sync: ms}},
		} {
			now.Store(&step.disk)
			time.Sleep(step.after)
			if synctest.Wait(); p.Health() != step.want {
				t.Errorf("%s: %+v, want %+v", step.name, p.Health(), step.want)
			}
		}
	})
}

// Every heartbeat asks Saved, also while a vote is written ahead.
func TestSavedDoesNotWaitForASync(t *testing.T) {
	s, err := makeVoteStore(filepath.Join(t.TempDir(), "vote"))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.sync = func() error {
		saved := make(chan bool, 1)
		go func() { saved <- s.Saved() }()
		select {
		case <-saved:
			return nil
		case <-time.After(10 * time.Second):
			return os.ErrDeadlineExceeded
		}
	}
	if err := s.Reserve(2, []byte("b")); err != nil {
		t.Error(err)
	}
}

// A voter acknowledges nothing in a term that it has not written.
func TestTermOfAGroupIsWrittenAfterADiskFault(t *testing.T) {
	g := mustOpenGroups(t, t.TempDir())
	s, err := g.Open(record("g1.1"))
	if err != nil {
		t.Fatal(err)
	}
	readOnly, err := os.Open(g.votes.file.Name())
	if err != nil {
		t.Fatal(err)
	}
	defer readOnly.Close()
	s.Votes.file = readOnly
	if err := s.Votes.SetUint64([]byte(keyCurrentTerm), 7); err != nil || s.Votes.Saved() {
		t.Fatalf("%v; saved: %v", err, s.Votes.Saved())
	}
	if g.TestWrite() == nil {
		t.Error("the test passes during the fault")
	}
	s.Votes.file = g.votes.file
	if err := g.TestWrite(); err != nil || !s.Votes.Saved() {
		t.Errorf("after the fault: %v; saved: %v", err, s.Votes.Saved())
	}
}

// On a slow disk, the election of a transfer starts while its vote is still being written ahead.
func TestElectionStartsDuringAReservation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "vote")
	s, err := makeVoteStore(path)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	syncs := 0
	s.sync = func() error {
		syncs++
		set := make(chan error, 1)
		go func() {
			set <- errors.Join(s.SetUint64([]byte(keyCurrentTerm), 2), s.SetUint64([]byte(keyLastVoteTerm), 2))
		}()
		select {
		case err := <-set:
			if s.Saved() {
				t.Error("a term that is only in memory counts as saved")
			}
			return err
		case <-time.After(10 * time.Second):
			return os.ErrDeadlineExceeded
		}
	}
	if err := s.Reserve(2, []byte("b")); err != nil {
		t.Fatal(err)
	}
	if err := s.Set([]byte(keyLastVoteCand), []byte("b")); err != nil || !s.Saved() || syncs != 1 {
		t.Fatalf("%v; saved: %v; %d syncs", err, s.Saved(), syncs)
	}
	again, err := openVoteStore(path, false, true)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if r := again.current; r.term != 2 || r.vote.term != 2 || string(r.vote.candidate) != "b" {
		t.Errorf("after a restart: %+v", r)
	}
}

func TestTryFindsAFaultAtOnceAndDoesNotWaitForASlowDisk(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		dir := t.TempDir()
		p := ProbeDisk(dir, testutil.Logger(t, "a"))
		synced := make(chan error)
		p.write = func() error { return <-synced }
		go p.Run(t.Context())
		if fault := p.Try(); fault != "" {
			t.Errorf("during a sync: %s", fault)
		}
		close(synced)
		if fault := p.Try(); fault != "" {
			t.Errorf("a healthy disk: %s", fault)
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
		if p.Try() == "" {
			t.Error("a failed write is not reported")
		}
	})
}
