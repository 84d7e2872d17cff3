package script

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// What the service manager gives the daemon is not for its scripts: one that tells systemd how
// it is would speak for the daemon, and one that the kernel spares when memory is short may be
// what uses it up.

// environment returns the daemon's environment without the variables that change
// how a program is loaded or a shell splits words, as keepalived does, and without those that
// are between the daemon and who started it (systemd.exec(5)).
func environment() []string {
	return slices.DeleteFunc(os.Environ(), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		for _, prefix := range []string{"LISTEN_", "WATCHDOG_", "MEMORY_PRESSURE_"} {
			if strings.HasPrefix(name, prefix) {
				return true
			}
		}
		return slices.Contains([]string{
			"IFS", "LD_PRELOAD", "LD_LIBRARY_PATH",
			"NOTIFY_SOCKET", "INVOCATION_ID", "JOURNAL_STREAM", "SYSTEMD_EXEC_PID", "MAINPID", "MANAGERPID", EnvScriptSocket,
			"RUNTIME_DIRECTORY", "STATE_DIRECTORY", "CACHE_DIRECTORY", "LOGS_DIRECTORY", "CONFIGURATION_DIRECTORY", "CREDENTIALS_DIRECTORY",
		}, name)
	})
}

// startClean starts a command without descriptors of the daemon's other than its streams, and
// with the ordinary chance to be killed when memory is short.
func startClean(cmd *exec.Cmd) error {
	closeInherited()
	if err := cmd.Start(); err != nil {
		return err
	}
	if spared() {
		// It is the daemon's child, so that only its end can be in the way.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return nil
}

// spared tells whether the kernel spares the daemon when memory is short (OOMScoreAdjust=).
var spared = sync.OnceValue(func() bool {
	b, err := os.ReadFile("/proc/self/oom_score_adj")
	return err == nil && strings.HasPrefix(string(b), "-")
})

// closeInherited has what the daemon itself was given, such as by a shell or by socket
// activation, end where a script begins. What it opens itself does so anyway.
var closeInherited = sync.OnceFunc(func() {
	if unix.CloseRange(3, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC) == nil {
		return
	}
	open, _ := filepath.Glob("/proc/self/fd/*") // Linux before 5.11
	for _, fd := range open {
		if n, err := strconv.Atoi(filepath.Base(fd)); err == nil && n > 2 {
			unix.CloseOnExec(n)
		}
	}
})
