package sched

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSettingsAreReadFromTheEnvironment(t *testing.T) {
	for _, tt := range []struct {
		env  map[string]string
		want Settings
		says string
	}{
		{nil, Settings{}, ""},
		{map[string]string{EnvNice: "-10", EnvRealTime: "1", EnvLock: "1"}, Settings{Nice: -10, RealTime: 1, LockMemory: true}, ""},
		{map[string]string{EnvLock: "0"}, Settings{}, ""},
		{map[string]string{EnvNice: "-21"}, Settings{}, "RAFTVIP_NICE=-21: must be -20 to 19"},
		{map[string]string{EnvNice: "low"}, Settings{}, "RAFTVIP_NICE=low"},
		{map[string]string{EnvRealTime: "0"}, Settings{}, "RAFTVIP_RT_PRIORITY=0: must be 1 to 99"},
		{map[string]string{EnvLock: "yes", EnvNice: "20"}, Settings{}, "RAFTVIP_LOCK_MEMORY=yes: must be 0 or 1"},
	} {
		got, err := FromEnv(func(name string) string { return tt.env[name] })
		if got != tt.want {
			t.Errorf("%v: %+v, want %+v", tt.env, got, tt.want)
		}
		if (err != nil) != (tt.says != "") || err != nil && !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%v: error %v, want %q", tt.env, err, tt.says)
		}
	}
}

// TestApplySetsThePriorityOfAllThreads is done in a process of its own: this one could not become ordinary
// again without a capability. To be less urgent needs none.
func TestApplySetsThePriorityOfAllThreads(t *testing.T) {
	const child = "RAFTVIP_SCHED_TEST"
	if os.Getenv(child) != "1" {
		cmd := exec.Command(os.Args[0], "-test.run", "^TestApplySetsThePriorityOfAllThreads$", "-test.v")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "all threads looked at") {
			t.Fatalf("the child process did not pass the test: %v\n%s", err, out)
		}
		return
	}
	const nicest = 19 // the only value that a test under nice may always set
	if err := Apply(Settings{Nice: nicest}); err != nil {
		t.Fatal(err)
	}
	// Threads that are made only now have it too.
	made, end := make(chan struct{}), make(chan struct{})
	for range 4 {
		go func() {
			runtime.LockOSThread()
			made <- struct{}{}
			<-end
		}()
	}
	for range 4 {
		<-made
	}
	n := 0
	err := eachThread(func(tid int) error {
		a, err := unix.SchedGetAttr(tid, 0)
		if err == nil && a.Nice != nicest {
			t.Errorf("thread %d has nice %d", tid, a.Nice)
		}
		n++
		return err
	})
	close(end)
	if err != nil || n < 5 {
		t.Errorf("%d threads, %v", n, err)
	}
	t.Log("all threads looked at")
}

// TestChildrenDoNotInheritAHighPriority: an urgent thread forks programs that are not.
func TestChildrenDoNotInheritAHighPriority(t *testing.T) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with this goroutine
		if err := unix.Setpriority(unix.PRIO_PROCESS, 0, -1); err != nil {
			t.Logf("this process may not be urgent (%v), so that what it does stays ordinary is all that is tested", err)
		}
		before, err := unix.SchedGetAttr(0, 0)
		if err != nil {
			t.Error(err)
			return
		}
		if err := Ordinary(); err != nil {
			t.Error(err)
		}
		a, err := unix.SchedGetAttr(0, 0)
		if err != nil || a.Nice != max(before.Nice, 0) || a.Policy != unix.SCHED_NORMAL {
			t.Errorf("after Ordinary, SchedGetAttr = %+v, %v; want SCHED_NORMAL with nice %d", a, err, max(before.Nice, 0))
		}
	}()
	<-done
}

// TestNiceValueAppliesIfRealTimeIsRefused runs in a process of its own, which gives its privileges up.
func TestNiceValueAppliesIfRealTimeIsRefused(t *testing.T) {
	const child = "RAFTVIP_SCHED_TEST"
	if os.Getenv(child) != "1" {
		cmd := exec.Command(os.Args[0], "-test.run", "^"+t.Name()+"$", "-test.v")
		cmd.Env = append(os.Environ(), child+"=1")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS") {
			t.Fatalf("the child process did not pass the test: %v\n%s", err, out)
		}
		return
	}
	err := unix.Setrlimit(unix.RLIMIT_RTPRIO, &unix.Rlimit{})
	if err == nil && os.Geteuid() == 0 {
		const nobody = 65534
		err = syscall.Setuid(nobody)
	}
	if err != nil {
		t.Fatal(err)
	}
	wanted := Settings{RealTime: 1, Nice: 19}
	if err := Apply(wanted); !errors.Is(err, unix.EPERM) {
		t.Errorf("Apply(%+v) = %v, want a refusal", wanted, err)
	}
	if got, err := Current(); err != nil || got != (Settings{Nice: 19}) {
		t.Errorf("Current() = %+v, %v; want only the nice value 19", got, err)
	}
}
