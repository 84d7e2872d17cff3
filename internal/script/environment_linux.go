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

// Scripts must not inherit what the service manager gives the daemon. A script that notifies
// systemd would speak for the daemon, and a script protected from the OOM killer may be the process
// that exhausts the memory.

// environment returns the daemon's environment without the variables that affect program loading or
// shell word splitting, as keepalived does. It also removes the variables that the service manager
// sets for the daemon (systemd.exec(5)).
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

// startClean starts a command that inherits only its standard streams and has the default OOM score
// adjustment.
func startClean(cmd *exec.Cmd) error {
	closeInherited()
	if err := cmd.Start(); err != nil {
		return err
	}
	if oomProtected() {
		// The process is the daemon's child, so this fails only if it has already exited.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return nil
}

// oomProtected reports whether the daemon is protected from the OOM killer (OOMScoreAdjust=).
var oomProtected = sync.OnceValue(func() bool {
	b, err := os.ReadFile("/proc/self/oom_score_adj")
	return err == nil && strings.HasPrefix(string(b), "-")
})

// closeInherited sets close-on-exec on the descriptors that the daemon inherited, for example from
// a shell or socket activation. Descriptors that the daemon opens have it already.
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
