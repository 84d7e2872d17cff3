package conflict

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/sys/packetsock"
	"github.com/raftvip/raftvip/vip"
)

const (
	// machineAnswersWithin is how long a machine on the LAN may take to answer.
	machineAnswersWithin = 200 * time.Millisecond
	maxAnswer            = 2048 // bytes
)

// AskMachine sends one frame to a MAC address, and reports whether that machine answers for addr.
func (Linux) AskMachine(ctx context.Context, link vip.Link, mac net.HardwareAddr, source, addr netip.Addr) (bool, error) {
	etherType := unix.ETH_P_ARP
	if addr.Is6() {
		etherType = unix.ETH_P_IPV6
	}
	if addr.Is6() && !source.IsValid() {
		return false, fmt.Errorf("%s has no link-local address to ask from", link.Name)
	}
	frame, err := neighbor.Ask(link.MAC, source, addr)
	if err != nil {
		return false, err
	}
	copy(frame, mac) // a frame begins with its destination
	conn, err := packetsock.Open(link.Index, etherType, sentBy(mac)...)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(machineAnswersWithin)); err != nil {
		return false, err
	}
	if _, err := conn.WriteTo(frame, &packet.Addr{HardwareAddr: mac}); err != nil {
		return false, fmt.Errorf("send on %s: %w", link.Name, err)
	}
	for buf := make([]byte, maxAnswer); ctx.Err() == nil; {
		n, _, err := conn.ReadFrom(buf)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return false, nil
		case err != nil:
			return false, fmt.Errorf("receive on %s: %w", link.Name, err)
		}
		if from, claims := neighbor.Claimant(buf[:n], addr); claims && bytes.Equal(from, mac) && !repliesToAnnouncement(buf[:n], addr) {
			return true, nil
		}
	}
	return false, context.Cause(ctx)
}

// repliesToAnnouncement reports whether a frame that claims addr is a unicast to a machine with that same address.
// The proxy ARP of Linux sends one up to 0.8 s after each announcement, so it can arrive just after a probe.
func repliesToAnnouncement(frame []byte, addr netip.Addr) bool {
	const arpTarget = neighbor.EtherLen + 24
	isUnicast := frame[0]&1 == 0
	return addr.Is4() && isUnicast && bytes.HasPrefix(frame[arpTarget:], addr.AsSlice())
}

// sentBy returns a filter that keeps the clients' traffic out of the socket. The last four bytes of the sender are enough for that.
func sentBy(mac net.HardwareAddr) []bpf.Instruction {
	const senderTail = 8
	return []bpf.Instruction{
		bpf.LoadAbsolute{Off: senderTail, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(mac[2:]), SkipFalse: 1},
		bpf.RetConstant{Val: maxAnswer},
		bpf.RetConstant{Val: 0},
	}
}

// A Prober asks the LAN which machine has an address.
type Prober interface {
	ProbeConflict(ctx context.Context, link string, ip netip.Addr) (net.HardwareAddr, bool, error)
	AskMachine(ctx context.Context, link vip.Link, mac net.HardwareAddr, source, addr netip.Addr) (answers bool, err error)
}

// A Host probes the LAN, and listens to it. Each method behaves as that of Linux.
type Host interface {
	Prober
	NewConflictListener(log *slog.Logger, sink func(vip.Conflict)) Listener
}

// A Listener is a *vip.ConflictListener.
type Listener interface {
	Listen([]netip.Addr)
	Run(context.Context) error
}

// Linux is the real Host.
type Linux struct{}

func (Linux) ProbeConflict(ctx context.Context, link string, ip netip.Addr) (net.HardwareAddr, bool, error) {
	return vip.ProbeConflict(ctx, link, ip)
}

func (Linux) NewConflictListener(log *slog.Logger, sink func(vip.Conflict)) Listener {
	return vip.NewConflictListener(log, sink)
}
