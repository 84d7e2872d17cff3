package check

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// TestProcessMatchingFollowsKeepalived: keepalived.conf(5), vrrp_track_process.
func TestProcessMatchingFollowsKeepalived(t *testing.T) {
	tests := []struct {
		block      config.Process
		comm, line string
		want       bool
	}{
		{config.Process{Command: "haproxy"}, "haproxy", "/usr/sbin/haproxy -W", true},
		{config.Process{Command: "ssh"}, "sshd", "sshd", false},
		{config.Process{Command: "keepalived-exporter"}, "keepalived-expo", "x", true},
		{config.Process{Command: "keepalived-expo"}, "keepalived-exp", "x", false},
		{config.Process{Command: "nginx", FullCommand: true}, "nginx", "nginx -g x", true},
		{config.Process{Command: "nginx", FullCommand: true}, "nginx", "/usr/sbin/nginx", false},
		{config.Process{Command: "kworker", FullCommand: true}, "kworker", "", false},
		{config.Process{Command: "a", Params: []string{"b"}, ParamMatch: config.MatchExact, FullCommand: true}, "a", "a b", true},
		{config.Process{Command: "a", Params: []string{"b"}, ParamMatch: config.MatchExact, FullCommand: true}, "a", "a b c", false},
		{config.Process{Command: "a", ParamMatch: config.MatchExact, FullCommand: true}, "a", "a", true},
		{config.Process{Command: "a", ParamMatch: config.MatchExact, FullCommand: true}, "a", "a b", false},
		{config.Process{Command: "a", Params: []string{"b"}, ParamMatch: config.MatchPartial, FullCommand: true}, "a", "a b c", true},
		{config.Process{Command: "a", Params: []string{"b"}, ParamMatch: config.MatchPartial, FullCommand: true}, "a", "a bc", false},
		{config.Process{Command: "a", Params: []string{"b"}, ParamMatch: config.MatchPartial, FullCommand: true}, "a", "a", false},
		{config.Process{Command: "a", Params: []string{"b", "c"}, ParamMatch: config.MatchInitial, FullCommand: true}, "a", "a b cd", true},
		{config.Process{Command: "a", Params: []string{"b", "c"}, ParamMatch: config.MatchInitial, FullCommand: true}, "a", "a bb c", false},
		{config.Process{Command: "a", Params: []string{"b", "c"}, ParamMatch: config.MatchInitial, FullCommand: true}, "a", "a b", false},
	}
	for _, tt := range tests {
		if got := describes(&tt.block, tt.comm, strings.Fields(tt.line)); got != tt.want {
			t.Errorf("%+v: %s (%s): got %v", tt.block, tt.comm, tt.line, got)
		}
	}
}

func FuzzParseProcessEvent(f *testing.F) {
	event := make([]byte, cnHeader+procHeader+16)
	binary.NativeEndian.PutUint32(event[cnHeader:], procExit)
	f.Add(event)
	f.Add(event[:cnHeader+procHeader])
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, ok := parseProcessEvent(data); ok && len(data) < cnHeader+procHeader+16 {
			t.Error("too short")
		}
	})
}

// A program of this name starts, forks and ends, and is counted: as the kernel tells it, and
// where it tells nothing.
func TestRealProcessesAreCounted(t *testing.T) {
	t.Run("connector", func(t *testing.T) {
		needRoot(t)
		events, err := listenToProcesses(t.Context())
		if err != nil {
			t.Fatalf("listen to the process connector: %v", err)
		}
		events.close()
		countProcesses(t, false, func() error { return nil })
		countProcesses(t, true, func() error { return nil })
	})
	t.Run("proc", func(t *testing.T) {
		needRoot(t)
		elsewhere := func() error { return unix.Unshare(unix.CLONE_NEWNET) } // where the connector is silent
		countProcesses(t, false, elsewhere)
		countProcesses(t, true, elsewhere)
	})
}

func countProcesses(t *testing.T, byName bool, prepare func() error) {
	sleep, err := exec.LookPath("sleep")
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(sleep)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "rv-"+strconv.Itoa(os.Getpid())+"-tracked") // longer than the kernel keeps
	testutil.WriteFile(t, path, string(program), 0o755)
	block, others := &config.Process{Command: path, Params: []string{"60"}, ParamMatch: config.MatchExact, FullCommand: true}, path
	if byName {
		block, others = &config.Process{Command: filepath.Base(path)}, sleep
	}
	ctx, cancel := context.WithCancel(t.Context())
	counts, ended := make(chan int, 100), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: the thread ends with its namespace
		if err := prepare(); err != nil {
			ended <- err
			return
		}
		ended <- KernelProcesses{}.Watch(ctx, block, func(n int) { counts <- n })
	}()
	until := func(want int) {
		t.Helper()
		limit := time.After(30 * time.Second)
		for {
			select {
			case n := <-counts:
				if n == want {
					return
				}
			case err := <-ended:
				t.Fatalf("Watch has ended: %v", err)
			case <-limit:
				t.Fatalf("never %d processes", want)
			}
		}
	}
	until(0)
	var running []*exec.Cmd
	for n := 1; n <= 2; n++ {
		other := exec.Command(others, "61")
		cmd := exec.Command(path, "60")
		for _, c := range []*exec.Cmd{other, cmd} {
			if err := c.Start(); err != nil {
				t.Fatal(err)
			}
			defer func() { c.Process.Kill(); c.Wait() }()
		}
		running = append(running, cmd)
		until(n)
	}
	for n, cmd := range running {
		cmd.Process.Kill() // not reaped yet: a zombie does not run
		until(1 - n)
	}
	cancel()
	select {
	case err := <-ended:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("Watch does not end")
	}
}

// An overflowed stream reports ENOBUFS first and its old events afterwards, as the kernel does.
type overflowed struct {
	lost bool
	old  []processEvent
}

func (*overflowed) close() {}

func (s *overflowed) receive() (events []processEvent, err error) {
	switch {
	case s.lost:
		s.lost, err = false, unix.ENOBUFS
	case s.old != nil:
		events, s.old = s.old, nil
	default:
		err = io.EOF
	}
	return events, err
}

// The exit of an earlier process with the same PID must not undo the scan after an overflow.
func TestOldProcessEventsAreDiscarded(t *testing.T) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		t.Fatal(err)
	}
	w := processWatch{fs: fs, block: &config.Process{Command: os.Args[0], FullCommand: true}, report: func(int) {}}
	next := &overflowed{lost: true, old: []processEvent{{pid: os.Getpid(), ended: true}}}
	err = w.run(t.Context(), func() (s processStream, _ error) {
		s, next = next, &overflowed{}
		return s, nil
	})
	if !errors.Is(err, io.EOF) || !w.pids[os.Getpid()] {
		t.Errorf("counts the processes %v, and ends with %v", w.pids, err)
	}
}
