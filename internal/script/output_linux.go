package script

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/display"
)

const (
	// tailSize is how many bytes of a script's output are kept.
	tailSize = 512
	// closesWithin is how long a pipe may stay open after its script has ended, as in a process that another run has just forked.
	closesWithin = 10 * time.Millisecond
)

// A tail keeps the last bytes written to it. Safe for concurrent use.
type tail struct {
	mu  sync.Mutex
	buf []byte
}

// Write implements io.Writer; it never fails.
func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, b...)
	if over := len(t.buf) - tailSize; over > 0 {
		t.buf = append(t.buf[:0], t.buf[over:]...)
	}
	return len(b), nil
}

func (t *tail) replace(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = []byte(text)
}

func (t *tail) text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return printable(t.buf)
}

// follow copies the pipe to t. Call the returned function after the script has ended. It ensures
// that t has all of the script's own output, and reports whether another process still holds the pipe.
func follow(read *os.File, t io.Writer) (ended func() (held bool)) {
	copied := make(chan error, 1)
	go func() {
		_, err := io.Copy(t, read)
		copied <- err
	}()
	return func() bool {
		_ = read.SetReadDeadline(time.Now().Add(closesWithin))
		return errors.Is(<-copied, os.ErrDeadlineExceeded) && !drained(read, t)
	}
}

// discarder returns a command that leaves a reader of a pipe behind. A program that a script has left running
// would die at its next output without one, so that reader must outlive the daemon. It ends with the last writer.
func discarder(read *os.File) *exec.Cmd {
	const shell = "/bin/sh"
	cmd := scriptCmd(shell, []string{shell, "-c", "exec 3<&0; cat <&3 3<&- &"}, environment(), nil)
	cmd.Stdin = read
	return cmd
}

// drained copies the current content of the pipe and reports whether all writers have closed it.
func drained(read *os.File, t io.Writer) (end bool) {
	raw, err := read.SyscallConn()
	if err != nil {
		return true
	}
	_ = read.SetReadDeadline(time.Time{})
	err = raw.Read(func(fd uintptr) bool {
		buf := make([]byte, 4096)
		// Bounded, should somebody write faster than this reads.
		for range 64 {
			n, err := unix.Read(int(fd), buf)
			switch {
			case errors.Is(err, unix.EINTR):
			case errors.Is(err, unix.EAGAIN):
				return true
			case err != nil || n == 0:
				end = true
				return true
			default:
				_, _ = t.Write(buf[:n])
			}
		}
		return true
	})
	return end || err != nil
}

// printable makes output of a script fit to be shown: valid UTF-8 without
// unprintable characters other than line ends, and without space around it.
func printable(b []byte) string {
	return strings.TrimSpace(display.Blank(strings.ToValidUTF8(string(b), "?"), "\n"))
}
