// Package redial keeps a driver's connection ready, and replaces one that has died unnoticed.
package redial

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// interval is the time between two checks of an idle connection.
	interval = 5 * time.Second
	// longestPause limits the backoff. It is long, because servers ban clients that keep failing to
	// log in. A request connects without waiting for it.
	longestPause = 5 * time.Minute
	checkTimeout = 10 * time.Second
)

// Keep calls check regularly until ctx ends. It does not report a failure; the next request does.
func Keep(ctx context.Context, check func(context.Context) error) {
	for pause := interval; ; {
		limited, cancel := context.WithTimeout(ctx, checkTimeout)
		if check(limited) == nil {
			pause = interval
		} else {
			pause = backoff.Next(pause, interval, longestPause)
		}
		cancel()
		if wait.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// Patience returns how long a request waits for an idle connection with the given round-trip time.
func Patience(rtt time.Duration) time.Duration { return 20*time.Millisecond + 2*rtt }

// Hedge calls old, and also calls fresh once old has failed or has taken longer than patience. It
// returns the first success, or else the error of fresh. Both must return when their context ends.
func Hedge[T any](ctx context.Context, patience time.Duration, old, fresh func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var second T
	var secondErr error
	failed := make(chan struct{})
	var hedging sync.WaitGroup
	hedging.Go(func() {
		select {
		case <-ctx.Done():
			secondErr = context.Cause(ctx)
			return
		case <-failed:
		case <-time.After(patience):
		}
		if second, secondErr = fresh(ctx); secondErr == nil {
			cancel()
		}
	})
	first, err := old(ctx)
	if err == nil {
		cancel()
		hedging.Wait()
		return first, nil
	}
	close(failed)
	hedging.Wait()
	return second, secondErr
}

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
