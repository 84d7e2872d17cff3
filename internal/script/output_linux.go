package script

import (
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/sys/unix"
)

const (
	// tailSize is how many bytes of a script's output are kept.
	tailSize = 512
	// maxHeldPipes limits the pipes kept open for processes that scripts left running. Beyond the
	// limit, script output goes to /dev/null.
	maxHeldPipes = 64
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

// A pipeKeeper creates the pipes for script output, and keeps draining those that a script's child
// still holds. A check that restarts a service must neither wait for the service to exit nor break
// it by closing its standard output.
type pipeKeeper struct {
	mu     sync.Mutex
	held   map[*os.File]bool
	closed bool
	wg     sync.WaitGroup
}

// open returns both ends of a pipe, or two nils if the limit is reached.
func (k *pipeKeeper) open() (read, write *os.File, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed || len(k.held) >= maxHeldPipes {
		return nil, nil, nil
	}
	if read, write, err = os.Pipe(); err != nil {
		return nil, nil, err
	}
	if k.held == nil {
		k.held = make(map[*os.File]bool)
	}
	k.held[read] = true
	return read, write, nil
}

// discard closes a pipe. nil is fine.
func (k *pipeKeeper) discard(read *os.File) {
	if read == nil {
		return
	}
	k.mu.Lock()
	delete(k.held, read)
	k.mu.Unlock()
	read.Close()
}

// follow copies the pipe to t. Call the returned function after the script has ended. It ensures
// that t has all of the script's own output, and does not wait for other writers.
func (k *pipeKeeper) follow(read *os.File, t io.Writer) (ended func()) {
	if read == nil {
		return func() {}
	}
	copied := make(chan error, 1)
	go func() {
		_, err := io.Copy(t, read)
		copied <- err
	}()
	return func() {
		_ = read.SetReadDeadline(time.Now()) // ends the copy
		if err := <-copied; !errors.Is(err, os.ErrDeadlineExceeded) || drained(read, t) {
			k.discard(read)
			return
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.closed {
			read.Close()
			return
		}
		_ = read.SetReadDeadline(time.Time{})
		k.wg.Go(func() {
			_, _ = io.Copy(io.Discard, read)
			k.discard(read)
		})
	}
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

// close closes all pipes and waits for their readers.
func (k *pipeKeeper) close() {
	k.mu.Lock()
	k.closed = true
	for read := range k.held {
		_ = read.SetReadDeadline(time.Now())
	}
	k.mu.Unlock()
	k.wg.Wait()
}

// printable makes output of a script fit to be shown: valid UTF-8 without
// control characters other than line ends, and without space around it.
func printable(b []byte) string {
	s := strings.ToValidUTF8(string(b), "?")
	s = strings.Map(func(r rune) rune {
		switch {
		case r == '\n':
			return r
		case unicode.IsControl(r):
			return ' '
		}
		return r
	}, s)
	return strings.TrimSpace(s)
}
