// Package arrivals shows in which seconds packets of other machines arrive, or are answered. It reads no packet's content.
package arrivals

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/wait"
)

// Window is the time after a reported packet in which further ones are ignored.
const Window = time.Second

// A Filter selects IP packets that are sent to this machine's own hardware address.
type Filter struct {
	// Links has the indexes of the interfaces.
	Links []int
	// To has the destinations. Without any, each packet but ICMP counts: a gateway also sends that to a machine that is cut off.
	To []netip.Addr
	// Answers selects the packets that leave from those addresses instead, without ICMP and resets. Without addresses, it selects
	// the acceptance of a TCP connection. The kernel then clones each packet that this machine sends.
	Answers bool
}

// Equal reports whether both filters are the same.
func (f Filter) Equal(other Filter) bool {
	return slices.Equal(f.Links, other.Links) && slices.Equal(f.To, other.To) && f.Answers == other.Answers
}

// Watch calls arrived at most once in a Window, until ctx ends. It sees an incoming packet before any firewall or guard does.
// While packets keep arriving, the kernel discards them for this socket without waking the process.
func Watch(ctx context.Context, f Filter, arrived func()) error {
	program, err := bpf.Assemble(f.program())
	if err != nil {
		return fmt.Errorf("assemble the packet filter: %w", err)
	}
	anyLink := new(net.Interface)
	conn, err := packet.Listen(anyLink, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: program})
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	err = raw.Control(func(fd uintptr) { // both options only save time
		if !f.Answers {
			_ = unix.SetsockoptInt(int(fd), unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
		}
		_ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 0)
	})
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })() // it fails only after Close
	for first := make([]byte, 1); err == nil; {
		if _, _, err = conn.ReadFrom(first); err != nil {
			break
		}
		next := time.Now().Add(Window)
		arrived()
		err = errors.Join(wait.Sleep(ctx, time.Until(next)), raw.Control(discardQueued))
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("read a packet socket: %w", err)
}

// maxQueued is more than the smallest receive buffer holds. It ends the discarding during a flood.
const maxQueued = 32

func discardQueued(fd uintptr) {
	for range maxQueued {
		if _, err := unix.Read(int(fd), make([]byte, 1)); err != nil {
			return
		}
	}
}
