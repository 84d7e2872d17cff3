package redial

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// lookupPatience is how long a routine connection waits for a name. Waiting keeps the address current.
const lookupPatience = 2 * time.Second

// A Dialer falls back to the address at which it last reached a server. The resolver may be behind a
// virtual address, and so be silent just when a claim is needed.
type Dialer struct{ last atomic.Pointer[reached] }

type reached struct{ name, address string }

// DialContext is like net.Dialer.DialContext.
func (d *Dialer) DialContext(ctx context.Context, network, name string) (net.Conn, error) {
	var connected atomic.Bool
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if connected.Swap(true) {
			c.Close()
			return nil, net.ErrClosed // Hedge returns the other connection
		}
		d.last.Store(&reached{name, c.RemoteAddr().String()})
		return c, nil
	}
	last := d.last.Load()
	if last == nil || last.name != name || last.address == name {
		return dial(ctx, name)
	}
	patience := lookupPatience
	if wait.IsUrgent(ctx) {
		patience = Patience(0)
	}
	return Hedge(ctx, patience,
		func(ctx context.Context) (net.Conn, error) { return dial(ctx, name) },
		func(ctx context.Context) (net.Conn, error) { return dial(ctx, last.address) })
}
