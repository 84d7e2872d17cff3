// Package nlwatch follows the kernel's changes of links and addresses over route netlink.
package nlwatch

import (
	"context"
	"errors"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// watchBuffer is the receive buffer for changes: 1000 addresses at once make about
// 1000 messages of some 200 bytes, each accounted with its overhead.
const watchBuffer = 4 << 20

// gather is how long the reader lets events accumulate when many arrive.
const gather = time.Millisecond

// Follow passes each message of the multicast groups to event, in the network namespace of the calling
// thread, until ctx ends. It then returns nil. It calls snapshot to read the whole state at the start,
// and again whenever the kernel has dropped messages.
func Follow(ctx context.Context, snapshot func() error, event func(syscall.NetlinkMessage), groups ...uint) error {
	s, err := Subscribe(groups...)
	if err != nil {
		return err
	}
	return s.Follow(ctx, snapshot, event)
}

// A Socket is a subscription that any thread can follow.
type Socket struct{ file *os.File }

// Subscribe joins multicast groups in the network namespace of the calling thread. The caller must call Follow.
func Subscribe(groups ...uint) (*Socket, error) {
	s, err := nl.Subscribe(unix.NETLINK_ROUTE, groups...)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	// Forcing needs CAP_NET_ADMIN; a smaller buffer means more snapshots.
	_ = s.SetReceiveBufferSize(watchBuffer, true)
	// Duplicate the descriptor as an os.File, which supports read deadlines.
	fd, err := unix.FcntlInt(uintptr(s.GetFd()), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return &Socket{os.NewFile(uintptr(fd), "route netlink events")}, nil
}

// Follow is like the function Follow, and closes the socket when it returns.
func (s *Socket) Follow(ctx context.Context, snapshot func() error, event func(syscall.NetlinkMessage)) error {
	defer func() { _ = s.file.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = s.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	return read(ctx, s.file, snapshot, event)
}

// read reads events until ctx ends, which expires the read deadline of f. It reads the first
// event at once and lets those that follow closely accumulate. A takeover can produce a thousand
// events, and waking up for each would take CPU time from it.
func read(ctx context.Context, f *os.File, snapshot func() error, event func(syscall.NetlinkMessage)) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	buf := make([]byte, 64<<10)
	var woken time.Time
	// lost is set from an overflow until the socket is empty. The kernel reports the overflow before
	// the events that it had queued, and those must not be replayed over a newer snapshot. The first
	// snapshot is taken in the same way.
	lost := true
	for {
		var n int
		var from unix.Sockaddr
		var received error
		waited := false
		err := raw.Read(func(fd uintptr) bool {
			n, from, received = unix.Recvfrom(int(fd), buf, unix.MSG_DONTWAIT)
			waited = waited || errors.Is(received, unix.EAGAIN)
			return lost || !errors.Is(received, unix.EAGAIN)
		})
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case errors.Is(received, unix.ENOBUFS), lost && received == nil:
			lost = true
			continue
		case errors.Is(received, unix.EAGAIN):
			err := snapshot()
			if lost = nldump.Interrupted(err); err != nil && !lost {
				return err
			}
			continue
		case errors.Is(received, unix.EINTR):
			continue
		case received != nil:
			return received
		}
		if sa, ok := from.(*unix.SockaddrNetlink); ok && sa.Pid == nl.PidKernel {
			msgs, err := syscall.ParseNetlinkMessage(buf[:n])
			if err != nil {
				return err
			}
			for _, m := range msgs {
				event(m)
			}
		}
		if waited {
			now := time.Now()
			if now.Sub(woken) < 2*gather {
				time.Sleep(gather)
			}
			woken = now
		}
	}
}
