//go:build !linux

package vip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"
)

var errNotLinux = errors.New("virtual addresses need Linux")

// Netlink is the Host on Linux. It is unavailable on this system.
type Netlink struct{ Host }

// OpenHost fails: only Linux is supported.
func OpenHost() (*Netlink, error) { return nil, errNotLinux }

// Close does nothing.
func (*Netlink) Close() {}

// PacketAnnouncer is the Announcer on Linux. It always fails on this system.
type PacketAnnouncer struct{}

// NewAnnouncer returns an announcer that always fails.
func NewAnnouncer() *PacketAnnouncer { return &PacketAnnouncer{} }

// Prepare fails: only Linux is supported.
func (*PacketAnnouncer) Prepare() error { return errNotLinux }

// Announce fails: only Linux is supported.
func (*PacketAnnouncer) Announce(Link, netip.Addr) error { return errNotLinux }

// Close does nothing.
func (*PacketAnnouncer) Close() error { return nil }

// ProbeConflict fails: only Linux is supported.
func ProbeConflict(context.Context, string, netip.Addr) (net.HardwareAddr, bool, error) {
	return nil, false, errNotLinux
}

// Control fails: only Linux is supported.
func (Source) Control(context.Context, string, string, syscall.RawConn) error { return errNotLinux }

// An Observation is the result of probing an address repeatedly from one node.
type Observation struct {
	Asked, Answers int
	Gaps           []time.Duration
	Silent         time.Duration
	Holders        []net.HardwareAddr
}

// Observe fails: only Linux is supported.
func Observe(context.Context, string, netip.Addr, time.Duration) (Observation, error) {
	return Observation{}, errNotLinux
}

// Ping fails: only Linux is supported.
func Ping(context.Context, netip.Addr, time.Duration) (Observation, error) {
	return Observation{}, errNotLinux
}

// ConflictListener detects no conflicts on this system.
type ConflictListener struct{}

// NewConflictListener returns a listener that never calls its sink.
func NewConflictListener(*slog.Logger, func(Conflict)) *ConflictListener { return &ConflictListener{} }

// Listen does nothing.
func (*ConflictListener) Listen([]netip.Addr) {}

// Run waits for the end of ctx.
func (*ConflictListener) Run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// BridgePort returns "".
func BridgePort(int, net.HardwareAddr) string { return "" }

func listenOnce(context.Context, Link, netip.Addr) error { return errNotLinux }
