package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

// A Driver executes the daemon's requests for a "cloud" block. It implements driver.Driver and
// driver.Lapser.
type Driver struct {
	makers map[string]Maker // by the word after "driver"

	settings message.Cloud
	maker    Maker
	gate     *gate
	budgets  *budgets

	making   sync.Mutex
	provider Provider    // nil: not made yet
	read     fs.FileInfo // of the credentials that it was made with

	mu    sync.Mutex
	owned map[string]ownership // by group; there is none where nothing was moved since a lease ended
}

// An ownership lasts until the lease of its group ends.
type ownership struct {
	ctx context.Context
	end context.CancelFunc
}

// NewDriver returns a driver that knows these providers.
func NewDriver(makers map[string]Maker) *Driver {
	return &Driver{makers: makers, owned: make(map[string]ownership)}
}

// Hello implements driver.Driver. It sends no request, because the network may not be up yet.
func (d *Driver) Hello(_ context.Context, s message.Settings) error {
	if s.Cloud == nil {
		return &message.Error{Class: message.Config, Text: "no cloud block in the settings"}
	}
	maker, ok := d.makers[s.Cloud.Driver]
	if !ok {
		return &message.Error{Class: message.Config, Text: fmt.Sprintf("cloud %s: unknown driver %s; must be one of %s",
			s.Cloud.Name, s.Cloud.Driver, strings.Join(slices.Sorted(maps.Keys(d.makers)), ", "))}
	}
	d.settings, d.maker = *s.Cloud, maker
	d.budgets = &budgets{max: cmp.Or(max(s.Cloud.MaxMoves, 0), 20), all: make(map[string]*budget)}
	d.gate = newGate(maker.Reads)
	return nil
}

// Do implements driver.Driver.
func (d *Driver) Do(ctx context.Context, r message.Request) (message.Answer, error) {
	if r.Do == message.Release {
		return message.Answer{}, nil // the new owner moves the addresses: two at it would be one too many
	}
	p, err := d.current(ctx)
	if err != nil {
		return message.Answer{}, d.fault(err, r.Do)
	}
	var a message.Answer
	var found, losses warnings
	ctx = context.WithValue(ctx, warningsKey{}, &found)
	ctx = context.WithValue(ctx, lossesKey{}, &losses)
	switch r.Do {
	case message.Preflight:
		err = p.Preflight(ctx, r.Addresses, r.Beside)
	case message.Observe:
		var s Location
		s, err = p.Observe(ctx, r.Addresses)
		a.Here, a.Holder, a.Self = s.Here, s.Holder, s.Self
	case message.Ensure:
		ctx, done := d.move(ctx, r)
		defer done()
		a.Changed, err = d.ensure(ctx, p, r.Addresses)
		m := moveOf(ctx)
		if err = m.explain(err); err == nil && m.unconfirmed != nil {
			a.Pending = true
			Warn(ctx, "the provider has accepted the move, but its result is unknown: "+m.unconfirmed.Error())
		}
		if a.Here = err == nil && !a.Pending; a.Here {
			m.confirmed(a.Changed)
		}
		if err != nil && errors.Is(context.Cause(ctx), errLapsed) {
			err = fmt.Errorf("%w: %w", errLapsed, err) // not every library passes the cause on
		}
	default:
		err = &message.Error{Class: message.Config, Text: fmt.Sprintf("%q is not known", r.Do)}
	}
	a.Warning, a.Loss = strings.Join(found, "; "), strings.Join(losses, "; ")
	return a, d.fault(err, r.Do)
}

// ensure repeats a move while the provider reports a conflict, such as a lock. The address may be on
// no machine meanwhile, so the pauses are short.
func (d *Driver) ensure(ctx context.Context, p Provider, all []message.Address) (changed bool, err error) {
	// A move can change this machine's public source address, which breaks open connections.
	defer d.gate.next.CloseIdleConnections()
	var conflict error
	const firstPause = 200 * time.Millisecond
	for pause := firstPause; ; pause = backoff.Next(pause, firstPause, conflictPause(ctx)) {
		moveOf(ctx).unread = nil
		did, err := p.Ensure(ctx, all)
		changed = changed || did
		if err != nil && ctx.Err() != nil {
			return changed, cmp.Or(conflict, err)
		}
		refused, ok := errors.AsType[*message.Error](err)
		if !ok || refused.Class != message.Conflict {
			return changed, err
		}
		conflict = err
		if wait.Sleep(ctx, max(pause, time.Duration(refused.RetryAfterMS)*time.Millisecond)) != nil {
			return changed, err
		}
	}
}

// conflictPause is the longest pause between the attempts of a move. Blind attempts use up the quota
// for changes, perhaps in vain.
func conflictPause(ctx context.Context) time.Duration {
	if Blind(ctx) {
		return 10 * time.Second
	}
	return 2 * time.Second
}

// fault formats err on one line and adds the retry delay that the provider asked for.
func (d *Driver) fault(err error, do message.Verb) error {
	if err == nil {
		return nil
	}
	f := message.Error{Class: message.Retryable}
	if known := (*message.Error)(nil); errors.As(err, &known) {
		f = *known
	}
	f.Text = strings.ReplaceAll(err.Error(), "\n", "; ")
	if f.Class == message.Throttled && f.RetryAfterMS == 0 {
		f.RetryAfterMS = d.gate.longestPause(do == message.Ensure).Milliseconds()
	}
	return &f
}

// current returns the provider, and creates it again if its credentials have changed.
func (d *Driver) current(ctx context.Context) (Provider, error) {
	d.making.Lock()
	defer d.making.Unlock()
	var now fs.FileInfo
	if file := d.settings.Credentials; file != "" {
		var err error
		if now, err = os.Stat(file); err != nil {
			return nil, Fault("read credentials", err, message.Config)
		}
	}
	if d.provider != nil && (now == nil || os.SameFile(now, d.read) && now.ModTime().Equal(d.read.ModTime()) && now.Size() == d.read.Size()) {
		return d.provider, nil
	}
	p, err := d.maker.New(ctx, d.settings, &http.Client{Transport: d.gate})
	if err != nil {
		return nil, err
	}
	d.provider, d.read = p, now
	return p, nil
}

var errLapsed = &message.Error{Class: message.Expired, Text: "the lease has ended"}

// move returns a context that permits changes until the lease ends.
func (d *Driver) move(ctx context.Context, r message.Request) (context.Context, func()) {
	d.mu.Lock()
	o, ok := d.owned[r.Group]
	if !ok {
		o.ctx, o.end = context.WithCancel(context.Background())
		d.owned[r.Group] = o
	}
	d.mu.Unlock()
	ctx, cancel := context.WithCancelCause(d.budgets.withMove(ctx, r.Instance, takeover{o.ctx.Done(), r.Epoch, r.Addresses}))
	stop := context.AfterFunc(o.ctx, func() { cancel(errLapsed) })
	return ctx, func() { stop(); cancel(nil) }
}

// Lapsed implements driver.Lapser: it ends the requests that are under way.
func (d *Driver) Lapsed(group string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if o, ok := d.owned[group]; ok {
		o.end()
		delete(d.owned, group)
	}
}
