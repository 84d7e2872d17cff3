package advertise

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// pollInterval is how often this host's addresses are checked when no event arrives. goneFor is
	// how long an address must be missing before another is advertised, because DHCP clients remove
	// and re-add their address.
	pollInterval = 10 * time.Second
	goneFor      = time.Second
	// restPerAddress is the pause after a check, per virtual address. Each virtual address causes
	// an event when it is removed, and each check lists them all.
	restPerAddress = 500 * time.Microsecond
)

// A Node is a cluster's member on this host.
type Node interface {
	Self() store.Identity
	// Advertise returns the advertised HOST:PORT, and Readdress changes it.
	Advertise() string
	Readdress(address string)
	// LeftAddresses receives the addresses that this host has.
	LeftAddresses(has func(netip.Addr) bool)
	// Reached are IP:PORT of other members.
	Reached() []string
}

// A Follower advertises a new address when the current one is no longer usable, and the old one when that is back.
type Follower struct {
	Node Node
	Host Host
	// File is the node's file as last read, Virtual the virtual addresses.
	File    func() *config.Config
	Virtual func() []netip.Addr
	// Moved, if not nil, is called after the address changes.
	Moved func()
	Log   *slog.Logger

	listed *atomic.Pointer[addresses] // at the last check

	recheck chan struct{} // holds a token when a check is requested
	gone    time.Time     // since when the present address was found to be gone
	pollAt  time.Time     // no poll is due before
	failure string        // the last error logged
	// preferred are the addresses that this host lacked at the start or has lost since, best first. The node
	// returns to them, because their substitute may be on a LAN that the members do not use.
	preferred []string
}

// NewFollower returns a follower that does nothing before Run.
func NewFollower(f Follower) *Follower {
	f.recheck, f.listed = make(chan struct{}, 1), new(atomic.Pointer[addresses])
	if raft := f.File().Raft; raft.Advertise == "" {
		f.preferred = before(append([]string{f.Node.Self().Chosen}, raft.Peers...), f.Node.Advertise())
	}
	return &f
}

// before returns the addresses that precede one, or all if the list lacks it.
func before(list []string, address string) []string {
	if i := slices.Index(list, address); i >= 0 {
		return list[:i]
	}
	return list
}

// Notify requests another check of the addresses. It does not block.
func (f *Follower) Notify() { wait.Notify(f.recheck) }

// Run follows this host's addresses until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	watching := make(chan struct{})
	go func() {
		defer close(watching)
		f.watch(ctx)
	}()
	defer func() { <-watching }()
	ticks := wait.NewTicker(pollInterval)
	defer ticks.Stop()
	var again <-chan time.Time
	for {
		select {
		case <-f.recheck:
		case <-again:
		case <-ticks.C:
			if time.Now().Before(f.pollAt) {
				continue
			}
		case <-ctx.Done():
			return
		}
		again = nil
		if wait := f.follow(); wait > 0 {
			again = time.After(wait)
		}
		select {
		case <-time.After(min(time.Duration(len(f.Virtual()))*restPerAddress, goneFor)):
		case <-ctx.Done():
		}
	}
}

func (f *Follower) watch(ctx context.Context) {
	for ctx.Err() == nil {
		if err := f.Host.Watch(ctx, f.Notify); err != nil {
			f.Log.Debug("cannot follow this host's addresses", "error", err)
			select {
			case <-time.After(pollInterval):
			case <-ctx.Done():
			}
		}
		f.Notify() // for what was missed
	}
}

// follow checks the addresses once and returns when to check again, or 0.
func (f *Follower) follow() (again time.Duration) {
	all, err := nldump.Addresses(f.Host.List)
	if err != nil {
		f.logFailure(fmt.Errorf("list addresses: %w", err))
		return 0
	}
	f.pollAt = time.Now().Add(nldump.AddressPause(len(all)))
	has := allAddresses(all)
	f.Node.LeftAddresses(func(ip netip.Addr) bool { return has[ip] })
	id, present, c := f.Node.Self(), f.Node.Advertise(), f.File()
	here := addresses{candidates(all), f.Virtual()}
	f.listed.Store(&here)
	id.Chosen = cmp.Or(here.firstGood(f.preferred), present)
	next, err := Address(listed{f.Host, all}, id, c, f.Node.Reached(), here.vips)
	f.logFailure(err)
	if err != nil || next == present {
		f.gone = time.Time{}
		return 0
	}
	if at, err := netip.ParseAddrPort(present); err == nil && !has[at.Addr().Unmap()] && c.Raft.Advertise == "" {
		if f.gone.IsZero() {
			f.gone = time.Now()
		}
		if left := goneFor - time.Since(f.gone); left > 0 {
			return left
		}
		f.preferred = append(f.preferred, present)
	}
	f.gone, f.preferred = time.Time{}, before(f.preferred, next)
	f.Log.Info("this node's advertised address changed", "from", present, "to", next)
	f.Node.Readdress(next)
	if f.Moved != nil {
		f.Moved()
	}
	return 0
}

// logFailure logs an error unless it repeats the last one.
func (f *Follower) logFailure(err error) {
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		f.Notify() // the addresses have changed while they were listed
		return
	}
	text := ""
	if err != nil {
		text = err.Error()
	}
	if text != "" && text != f.failure {
		f.Log.Warn("cannot choose a new address to advertise: keeping the last one", "address", f.Node.Advertise(), "error", err)
	}
	f.failure = text
}
