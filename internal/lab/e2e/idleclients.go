package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	// perProcess is how many idle connections one process has, at either end. It fits a limit of 20 000 open files.
	perProcess = 8000
	// Each process of the client has an address in this /26 of the lab's subnet, so that its ports suffice.
	firstIdleSource, idleSourceBits = 128, 26
)

// newWorker reloads HAProxy, and waits for its new worker. The old one keeps its connections.
const newWorker = `was=$(pgrep -n haproxy) && systemctl reload haproxy &&
	timeout 20 sh -c "while [ \$(pgrep -n haproxy) = $was ]; do sleep 0.02; done" && sleep 0.1`

// IdleClients are keep-alive connections to HAProxy that have made one request, and send nothing more.
type IdleClients struct {
	lab     *netlab.Lab
	holders []holder
}

// A holder is a process that keeps sockets open until its input ends.
type holder struct {
	*exec.Cmd
	input io.Closer
}

// WithIdleClients calls f while the lab's first client has that many connections to the HAProxy of an IPv4 address's owner.
func WithIdleClients(ctx context.Context, lab *netlab.Lab, owner *netlab.Machine, to netip.Addr, count int, f func(*IdleClients) error) (err error) {
	c := &IdleClients{lab: lab}
	defer func() {
		for _, h := range c.holders {
			err = errors.Join(err, h.input.Close(), h.Wait())
		}
	}()
	for left := count; left > 0; left -= perProcess {
		if left < count {
			if _, err := owner.Must(ctx, newWorker); err != nil {
				return err
			}
		}
		if err := c.add(to, min(left, perProcess)); err != nil {
			return fmt.Errorf("open idle connections to %v: %w", to, err)
		}
	}
	if open, err := c.Established(ctx); err != nil || open != count {
		return errors.Join(err, fmt.Errorf("%d of %d idle connections are established", open, count))
	}
	return f(c)
}

// Established counts the connections whose client has got neither a reset nor a FIN.
func (c *IdleClients) Established(ctx context.Context) (int, error) {
	sources := netip.PrefixFrom(c.lab.VIP4(firstIdleSource), idleSourceBits)
	out, err := c.lab.Client(0).Exec(ctx, "sh", "-c", fmt.Sprintf("ss -Htn state established src %v | wc -l", sources))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(out))
}

// add opens connections, and passes them to a new holder.
func (c *IdleClients) add(to netip.Addr, count int) error {
	client, from := c.lab.Client(0), c.lab.VIP4(firstIdleSource+len(c.holders))
	if err := client.AddAddr(from); err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	h := holder{Cmd: exec.Command("cat")}
	defer func() {
		for _, socket := range h.ExtraFiles {
			socket.Close()
		}
	}()
	err := client.Do(func() error {
		for i := range count {
			fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			socket := os.NewFile(uintptr(fd), "socket")
			h.ExtraFiles = append(h.ExtraFiles, socket)
			if err := sendRequest(socket, from, to); err != nil {
				return err
			}
			// Awaiting some responses keeps HAProxy's queue of new clients short.
			if awaited := (count-1-i)%200 == 0; awaited {
				if _, err := socket.Read(make([]byte, 1)); err != nil {
					return err
				}
			}
		}
		return nil
	})
	if err == nil {
		h.input, err = h.StdinPipe()
	}
	if err == nil {
		err = h.Start()
	}
	if err == nil {
		c.holders = append(c.holders, h)
	}
	return err
}

func sendRequest(socket *os.File, from, to netip.Addr) error {
	fd, limit := int(socket.Fd()), &unix.Timeval{Sec: 10}
	if err := errors.Join(
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO, limit),
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, limit),
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()}),
	); err != nil {
		return err
	}
	// An interrupted handshake goes on, and the write waits for it.
	if err := unix.Connect(fd, &unix.SockaddrInet4{Addr: to.As4(), Port: 80}); err != nil && !errors.Is(err, unix.EINTR) {
		return err
	}
	_, err := socket.WriteString("GET / HTTP/1.1\r\nHost: lb\r\n\r\n")
	return err
}
