package probe

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/vip/guard"
)

// Sockets opens listeners that the kernel silences when this node's lease of a group ends.
type Sockets interface {
	Listen(group string, at netip.AddrPort) (net.Listener, error)
	// TryListen checks whether Listen could succeed, without answering any connection.
	TryListen(group string, at netip.AddrPort) error
}

// Config configures a Driver.
type Config struct {
	// Listen is the address for health checks. An unspecified address means all addresses.
	Listen netip.AddrPort
	// HTTP answers every request with status 200 and a line of text. Without it, accepting the
	// connection is the answer.
	HTTP    bool
	Sockets Sockets
	// Owned tells whether this node owns a group now.
	Owned func(group string) bool
	Log   *slog.Logger
}

// A Driver keeps one port open while this node owns an instance that uses it. Instances that share
// a Driver are in the same group.
type Driver struct {
	Config
	running sync.WaitGroup

	mu     sync.Mutex
	owners map[string]string // by instance, its group
	closed bool

	// acting is held while the port is opened or closed.
	acting sync.Mutex
	port   *listener
	group  string // of port
}

// New makes a driver whose port is closed.
func New(c Config) *Driver { return &Driver{Config: c, owners: make(map[string]string)} }

// Ask implements announce.Driver.
func (d *Driver) Ask(ctx context.Context, r message.Request) message.Answer {
	a := message.Answer{ID: r.ID}
	var err error
	switch r.Do {
	case message.Preflight:
		err = d.try(r.Group)
	case message.Ensure:
		d.own(ctx, r.Instance, r.Group)
		if a.Changed, err = d.settle(); err == nil && !d.answers() {
			err = &message.Error{Class: message.Expired, Text: "this node is no longer the owner"}
		}
	case message.Release:
		d.release(ctx, r.Instance, r.Group)
		_, err = d.settle()
	}
	a.Here, a.OK = d.answers(), err == nil
	if err != nil && !errors.As(err, &a.Error) {
		a.Error = &message.Error{Class: classOf(err), Text: textOf(err, d.Listen)}
	}
	return a
}

// Renew implements announce.Driver.
func (d *Driver) Renew(group string, _ uint64) {
	if d.Owned(group) {
		return // the guard knows until when
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed {
		// The guard already drops packets. Closing the port makes checks fail at once.
		d.running.Go(func() { _, _ = d.settle() })
	}
}

// Hurry implements announce.Driver: there are no pauses.
func (d *Driver) Hurry() {}

// Close implements announce.Driver.
func (d *Driver) Close() {
	d.mu.Lock()
	clear(d.owners)
	d.closed = true
	d.mu.Unlock()
	_, _ = d.settle()
	d.running.Wait()
}

// own notes that an instance is owned in a group. It ignores an abandoned request, which the
// release may have overtaken.
func (d *Driver) own(ctx context.Context, instance, group string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.closed && ctx.Err() == nil {
		d.owners[instance] = group
	}
}

// release records that an instance is no longer owned in a group. It may be in another by now.
func (d *Driver) release(ctx context.Context, instance, group string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.owners[instance] == group && ctx.Err() == nil {
		delete(d.owners, instance)
	}
}

// wanted is the group for which the port is to be open, or "".
func (d *Driver) wanted() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.owners, func(_, group string) bool { return !d.Owned(group) })
	for _, group := range d.owners {
		return group
	}
	return ""
}

// settle opens or closes the port to match the current ownership.
func (d *Driver) settle() (changed bool, err error) {
	d.acting.Lock()
	defer d.acting.Unlock()
	group := d.wanted()
	if d.port != nil && (d.group != group || d.port.ended()) {
		d.port.close()
		d.port, changed = nil, true
		d.Log.Info("health checks are refused", "listen", d.Listen.String())
	}
	if group == "" || d.port != nil {
		return changed, nil
	}
	ln, err := d.Sockets.Listen(group, d.Listen)
	if err != nil {
		return changed, err
	}
	d.port, d.group = serve(ln, d.HTTP), group
	d.Log.Info("health checks are answered", "listen", d.Listen.String())
	return true, nil
}

// answers tells whether the port is open.
func (d *Driver) answers() bool {
	d.acting.Lock()
	defer d.acting.Unlock()
	return d.port != nil && !d.port.ended()
}

// try finds out whether the port could be opened.
func (d *Driver) try(group string) error {
	d.acting.Lock()
	defer d.acting.Unlock()
	if d.port != nil {
		return nil
	}
	return d.Sockets.TryListen(group, d.Listen)
}

func classOf(err error) message.Class {
	if errors.Is(err, guard.ErrNotSilenced) || errors.Is(err, syscall.EADDRNOTAVAIL) {
		return message.Config
	}
	return message.Retryable
}

// textOf describes an error with advice for the operator.
func textOf(err error, at netip.AddrPort) string {
	switch {
	case errors.Is(err, guard.ErrNotSilenced):
		return fmt.Sprintf("port %d stays closed: %v; a frozen daemon would keep passing health checks after a failover", at.Port(), err)
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Sprintf("another program is using port %d; find it with: ss -ltnp", at.Port())
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Sprintf("this machine does not have the address %s", at.Addr())
	}
	return err.Error()
}
