package vrrpnet

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// A Conn sends and receives the advertisements of one virtual router on one interface. It is bound
// to the interface and source address that it was opened with; [Conn.Check] reports when those
// change. It is safe for concurrent use.
type Conn struct {
	opts  Options
	at    binding
	in    *socket
	out   *socket
	vmac  *vmac.Interface // nil without
	peers []netip.Addr

	reading sync.Mutex // guards buf and the order of what is received
	buf     *buffer

	closing sync.Once
	err     error
}

// Open creates the virtual MAC interface, if one is configured, and opens the sockets. It needs
// CAP_NET_RAW, and CAP_NET_ADMIN for a virtual MAC.
//
// The error wraps [ErrNoInterface] or [ErrNoSource] if the interface is unusable for now, and
// [vmac.ErrTaken] if the virtual MAC interface belongs to other software.
func Open(o Options) (*Conn, error) {
	o, err := o.ready()
	if err != nil {
		return nil, err
	}
	c, v, err := open(o, Options.locate, nil, slog.New(slog.DiscardHandler))
	if err != nil && v != nil {
		err = errors.Join(err, v.Close())
	}
	return c, err
}

// open is Open with the virtual MAC interface of an earlier Conn. It reuses that interface, with
// its addresses, if it is still correct, and otherwise closes it. It returns the interface even
// after an error, if it still exists.
func open(o Options, locate locator, kept *vmac.Interface, log *slog.Logger) (*Conn, *vmac.Interface, error) {
	at, err := locate(o)
	if err != nil {
		err = fmt.Errorf("open virtual router %d: %w", o.VRID, err)
		if kept != nil && errors.Is(err, ErrNoInterface) && !kept.Exists() {
			return nil, nil, errors.Join(err, kept.Close())
		}
		return nil, kept, err
	}
	c := &Conn{opts: o, at: at, buf: new(buffer)}
	for _, p := range o.Peers {
		// keepalived files list all routers on all of them; this one is not its own peer.
		if p != at.source {
			c.peers = append(c.peers, p)
		}
	}
	if o.VMAC != nil {
		if kept != nil && !kept.Present(at.base) {
			err = kept.Close()
			kept = nil
		}
		if c.vmac = kept; kept == nil && err == nil {
			c.vmac, err = vmac.Open(at.base, o.vmac(), log)
		}
	}
	if err == nil {
		err = c.openSockets()
	}
	if err != nil {
		c.closeSockets()
		return nil, c.vmac, fmt.Errorf("open virtual router %d on %s: %w", o.VRID, at.base.Attrs().Name, err)
	}
	return c, c.vmac, nil
}

func (c *Conn) openSockets() error {
	type link struct {
		index int
		name  string
	}
	in := link{c.at.base.Attrs().Index, c.at.base.Attrs().Name}
	out := in
	var group netip.Addr
	if !c.opts.unicast() {
		group = c.opts.Group
		// The group is joined on the base if possible. A backup's IGMP or MLD report from the virtual
		// MAC address would draw the master's traffic to this machine's switch port.
		if c.vmac != nil && !c.vmac.BaseHearsPeers() {
			in = link{c.vmac.Index(), c.vmac.Name()}
		}
	}
	if c.opts.transmitsVMAC() {
		out = link{c.vmac.Index(), c.vmac.Name()}
	}
	var err error
	if c.in, err = openReceiver(c.opts.IPv6, in.index, in.name, c.opts.VRID, group); err != nil {
		return fmt.Errorf("receive on %s: %w", in.name, err)
	}
	if c.out, err = openSender(c.opts.IPv6, out.index, out.name, c.opts.TTL, c.opts.transmitsVMAC()); err != nil {
		return fmt.Errorf("send on %s: %w", out.name, err)
	}
	return nil
}

func (c *Conn) closeSockets() {
	for _, s := range []*socket{c.in, c.out} {
		if s != nil {
			_ = s.close()
		}
	}
}

// Close interrupts a waiting Receive, closes the sockets, and removes the virtual MAC interface
// with any addresses on it.
func (c *Conn) Close() error {
	c.closing.Do(func() {
		c.closeSockets()
		if c.vmac != nil {
			c.err = c.vmac.Close()
		}
	})
	return c.err
}

// Source returns the address that advertisements are sent from.
func (c *Conn) Source() netip.Addr { return c.at.source }

// Interface returns the name of the virtual router's interface. With a virtual MAC, that is the
// parent interface.
func (c *Conn) Interface() string { return c.at.base.Attrs().Name }

// VMAC returns the name of the virtual MAC interface, on which the virtual addresses belong, or "".
func (c *Conn) VMAC() string {
	if c.vmac == nil {
		return ""
	}
	return c.vmac.Name()
}

// Destinations returns the addresses that advertisements are sent to: the multicast group, or the
// peers other than this router.
func (c *Conn) Destinations() []netip.Addr {
	if c.opts.unicast() {
		return slices.Clone(c.peers)
	}
	return []netip.Addr{c.opts.Group}
}

// Send sends the advertisement, signed according to h, to every destination, and returns how many
// sends succeeded. A failed destination does not stop the others. Send never waits; the error wraps
// [ErrQueueFull] if the send queue was full.
func (c *Conn) Send(a vrrpcompat.Advertisement, sum vrrpcompat.Checksum, h vrrpcompat.HMAC) (sent int, err error) {
	var errs []error
	for _, dst := range c.Destinations() {
		payload, err := a.Append(nil, c.at.source, dst, sum)
		if err != nil {
			return sent, err // encoding would fail for every destination
		}
		payload = h.Seal(payload, c.at.source, dst, a.Sequence)
		if err := c.sendTo(payload, dst); err != nil {
			errs = append(errs, err)
			continue
		}
		sent++
	}
	return sent, errors.Join(errs...)
}

func (c *Conn) sendTo(payload []byte, dst netip.Addr) error {
	if err := c.out.send(payload, c.at.source, dst); err != nil {
		return fmt.Errorf("send to %v on %s: %w", dst, c.Interface(), err)
	}
	return nil
}

// Receive waits for the next packet of this virtual router on this interface. The caller owns the
// payload. Packets to an unexpected destination are returned too, so that the caller's checks can
// reject and report them. The error is that of ctx, or wraps net.ErrClosed after Close. Only one
// Receive may wait at a time.
func (c *Conn) Receive(ctx context.Context) (vrrpcompat.Datagram, error) {
	for {
		if err := c.wait(ctx); err != nil {
			return vrrpcompat.Datagram{}, err
		}
		if d, ok, err := c.next(); ok || err != nil {
			return d, err
		}
	}
}

// wait waits until there may be something to receive.
func (c *Conn) wait(ctx context.Context) error {
	if err := c.in.file.SetReadDeadline(time.Time{}); err != nil {
		return closed(err)
	}
	stop := context.AfterFunc(ctx, func() { _ = c.in.file.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	err := c.in.wait()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// next takes a packet that is there already; ok is false if there is none.
func (c *Conn) next() (d vrrpcompat.Datagram, ok bool, err error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	for {
		d, ok, err = c.in.receive(c.buf, c.opts.VRID)
		switch {
		case err == unix.EAGAIN:
			return d, false, nil
		case err != nil:
			return d, false, fmt.Errorf("receive: %w", err)
		case ok:
			return d, true, nil
		}
	}
}

// Check asks the kernel whether the interface and source address are still those that the Conn was
// opened with. If not, close the Conn and open a new one. The error wraps [ErrMoved] if that is
// possible now, and otherwise [ErrNoInterface] or [ErrNoSource].
func (c *Conn) Check() error { return c.check(c.opts, Options.locate) }

// check is Check against new options. The Conn must also be reopened if they need other sockets.
func (c *Conn) check(o Options, locate locator) error {
	at, err := locate(o)
	if err != nil {
		return err
	}
	if !o.speaksAs(c.opts) {
		return fmt.Errorf("%w: the multicast group, TTL or peers were reconfigured", ErrMoved)
	}
	if !at.same(c.at) {
		return fmt.Errorf("%w: was %v on %s, is %v on %s", ErrMoved, c.at.source, c.Interface(), at.source, at.base.Attrs().Name)
	}
	if c.vmac != nil && !c.vmac.Present(at.base) {
		return fmt.Errorf("%w: %s is gone or down", ErrMoved, c.VMAC())
	}
	return nil
}

// ErrMoved means that a router's interface or source address has changed.
var ErrMoved = errors.New("interface or source address changed")
