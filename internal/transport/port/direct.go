package port

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/raftvip/raftvip/internal/transport/port/internal/inflight"
)

// errFull is returned by a non-blocking write when the socket's buffer is full.
var errFull = errors.New("the peer has stopped reading")

// A direct connection reads and writes without notifying Go's scheduler. The scheduler would wake
// its monitor thread for each system call of an idle process, which doubles the cost of an idle
// node. The socket is non-blocking, so the calls never block. Waiting happens in the runtime's
// poller.
type direct struct {
	net.Conn
	raw syscall.RawConn
	// impatient makes a write fail instead of waiting.
	impatient        bool
	reading, writing operation
	// limit applies to the writes that may wait. writing.mu guards it.
	limit inflight.Limit
}

// An operation is the read or write in progress. It is kept with the connection, because a closure
// for each call would make every heartbeat allocate.
type operation struct {
	mu    sync.Mutex
	try   func(fd uintptr) (done bool)
	b     []byte
	n     int
	pause time.Duration
	err   error
}

// directly wraps a socket connection in a direct. It returns other connections unchanged.
func directly(conn net.Conn) net.Conn {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return conn
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return conn
	}
	c := &direct{Conn: conn, raw: raw}
	c.reading.try, c.writing.try = c.tryRead, c.tryWrite
	return c
}

// failBlockedWrites makes every later write fail instead of waiting.
func failBlockedWrites(conn net.Conn) {
	switch c := conn.(type) {
	case *direct:
		c.impatient = true
	case *replayConn:
		failBlockedWrites(c.Conn)
	}
}

// Read implements net.Conn.
func (c *direct) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return 0, nil
	}
	op := &c.reading
	op.mu.Lock()
	defer op.mu.Unlock()
	op.b = b
	failed := c.raw.Read(op.try)
	op.b, n, err = nil, op.n, op.err
	switch {
	case failed != nil:
		return 0, failed
	case err != nil:
		return 0, c.failure("read", err)
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

func (c *direct) tryRead(fd uintptr) bool {
	op := &c.reading
	op.n, op.err = transfer(syscall.SYS_READ, fd, op.b)
	return op.err != syscall.EAGAIN
}

// Write implements net.Conn.
func (c *direct) Write(b []byte) (written int, err error) {
	for {
		n, pause, err := c.writeSome(b[written:])
		if written += n; pause == 0 {
			return written, err
		}
		time.Sleep(pause) // the next write notices a deadline or Close
	}
}

// writeSome writes until b ends, an error occurs, or the limit asks for a pause.
func (c *direct) writeSome(b []byte) (written int, pause time.Duration, err error) {
	op := &c.writing
	op.mu.Lock()
	defer op.mu.Unlock()
	op.b, op.n, op.pause = b, 0, 0
	failed := c.raw.Write(op.try)
	op.b, written, pause, err = nil, op.n, op.pause, op.err
	switch {
	case failed != nil:
		return written, 0, failed
	case err == syscall.EAGAIN:
		return written, 0, c.failure("write", errFull)
	case err != nil:
		return written, 0, c.failure("write", err)
	}
	return written, pause, nil
}

func (c *direct) tryWrite(fd uintptr) bool {
	op := &c.writing
	for op.err = nil; op.n < len(op.b) && op.err == nil; {
		n := len(op.b) - op.n
		if !c.impatient {
			if n, op.pause = c.limit.Take(int(fd), n); n == 0 {
				break
			}
		}
		n, op.err = transfer(syscall.SYS_WRITE, fd, op.b[op.n:op.n+n])
		op.n += n
	}
	return op.err != syscall.EAGAIN || c.impatient
}

func (c *direct) failure(op string, err error) error {
	if errno, ok := err.(syscall.Errno); ok {
		err = os.NewSyscallError(op, errno)
	}
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

// transfer reads or writes part of b without blocking. b must not be empty.
func transfer(call, fd uintptr, b []byte) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)))
		switch errno {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}
