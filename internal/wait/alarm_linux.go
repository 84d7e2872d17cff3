package wait

import (
	"fmt"
	"os"
	"runtime"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// An Alarm is a timer of the kernel (timerfd_create(2)). One that is set many times a
// second costs an idle process less than a time.Timer: Go's scheduler is woken up once when
// it rings, rather than several threads of it, and not at all at an instant that was put
// off. It goes on while the machine is suspended.
type Alarm struct {
	file *os.File
	fd   uintptr
	raw  syscall.RawConn
	// virtual replaces the other fields in virtual time.
	virtual *time.Timer
}

// NewAlarm returns an alarm that is not set. It needs no Close: what is forgotten is freed.
func NewAlarm() (*Alarm, error) {
	if _, ok := boottime.Virtual(); ok {
		return &Alarm{virtual: time.NewTimer(never)}, nil
	}
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make a timer: %w", err)
	}
	a := &Alarm{file: os.NewFile(uintptr(fd), "timer"), fd: uintptr(fd)}
	if a.raw, err = a.file.SyscallConn(); err != nil {
		return nil, fmt.Errorf("make a timer: %w", err)
	}
	return a, nil
}

// Set has the alarm ring after d, or at once, instead of when it was to ring before. It may
// be called by any goroutine.
func (a *Alarm) Set(d time.Duration) {
	if a.virtual != nil {
		a.virtual.Reset(d)
		return
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(d, 1)))}
	syscall.RawSyscall6(unix.SYS_TIMERFD_SETTIME, a.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	runtime.KeepAlive(a.file) // only the garbage collector closes it
}

// Wait returns when the alarm has rung since it was waited for last. Only one goroutine may
// wait.
func (a *Alarm) Wait() {
	if a.virtual != nil {
		<-a.virtual.C
		return
	}
	_ = a.raw.Read(hasRung) // an error means that the alarm is closed
}

func hasRung(fd uintptr) bool {
	var count [8]byte
	_, _, errno := syscall.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&count)), uintptr(len(count)))
	return errno != unix.EAGAIN && errno != unix.EINTR
}

// NewDeadlines returns a Deadlines whose timers expire while Run runs.
func NewDeadlines() (*Deadlines, error) {
	alarm, err := NewAlarm()
	if err != nil {
		return nil, err
	}
	return newDeadlines(alarm, boottime.Now), nil
}
