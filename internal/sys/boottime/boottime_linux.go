package boottime

import (
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Now returns the time since boot by CLOCK_BOOTTIME. It is monotonic and, other
// than the monotonic clock of package time, goes on while the machine is
// suspended (clock_gettime(2)).
func Now() time.Duration {
	if now, ok := Virtual(); ok {
		return now
	}
	var ts unix.Timespec
	// A raw system call, because it never blocks. An ordinary one would wake the Go scheduler's
	// monitor thread in an idle process.
	_, _, errno := syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)), 0)
	if errno != 0 {
		// Only an unknown clock or a bad pointer can fail, and neither is possible
		// on a kernel that runs Go (CLOCK_BOOTTIME: Linux 2.6.39).
		panic("boottime: clock_gettime(CLOCK_BOOTTIME): " + errno.Error())
	}
	return time.Duration(ts.Nano())
}

// Virtual returns the time of a goroutine that runs in virtual time. Only the tests that run whole
// daemons replace it, before they start any goroutine.
var Virtual = func() (now time.Duration, ok bool) { return 0, false }
