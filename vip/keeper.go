package vip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// ErrOwned is returned by WaitReleased if the wanted state is to own the addresses.
var ErrOwned = errors.New("the addresses are still wanted on this node")

// ErrBusy is returned by an Announcer whose transmit queue is full. The Keeper retries shortly.
var ErrBusy = errors.New("transmit queue is full")

// An Announcer sends one gratuitous ARP or unsolicited neighbour advertisement for addr on the
// link. It must not block.
type Announcer interface {
	Announce(link Link, addr netip.Addr) error
}

// Wanted is the wanted state of a Holding.
type Wanted struct {
	// Own is true if the addresses should be in the kernel; they are added while the gate is valid.
	// If it is false, all of them are removed.
	Own bool
	// Term identifies the period of ownership. When it changes, all addresses are announced again,
	// because another node may have owned them in between.
	Term uint64
	// Addresses is the complete list, whether owned or not. Of several entries with the same IP and
	// link, the first counts.
	Addresses []Address
	// Schedule applies to addresses without their own. The zero value means DefaultSchedule.
	Schedule Schedule
}

// KeeperConfig configures a Keeper. Host and Announcer are required.
type KeeperConfig struct {
	Host      Host
	Announcer Announcer
	// Guard must be the one that the gates of all Holdings write to; nil means NoGuard.
	Guard Guard
	// Logger may be nil.
	Logger *slog.Logger
	// Journal is shared by all Keepers of a Host, and may be nil. It records the addresses that
	// the kernel may not mark.
	Journal *Journal
	// Traffic reports which links forward traffic. Nil means that all do.
	Traffic TrafficWatcher
	// Lifetime is the valid lifetime of the addresses, in whole seconds; 0 means unlimited. It is
	// refreshed at a third of that interval while the gate is valid.
	Lifetime time.Duration
	// releaseWithin limits how long Run keeps trying to delete addresses after its context has
	// ended. The default is 5 s.
	releaseWithin time.Duration
	// Unguarded returns why the guard cannot, or must not, silence a foreign copy of addr on the
	// named link, or "" if it can. It must not block. If it is nil, foreign copies are never
	// silenced.
	Unguarded func(link string, addr netip.Addr) string
	// Fence receives the addresses of Holding.Fence with the indexes of their links, as guard.Guard.Fence
	// does. It may be nil.
	Fence func(links map[netip.Addr]int) error
	// Crowding returns how many repetitions a burst leaves out, because other ARP frames have nearly
	// used up the switch's limit. It must not block, and may be nil.
	Crowding func() int
	// Bequeathing reports whether a program is starting that will get the addresses by Bequeath, and deletes them
	// first. They are put back without the mark, which Linux before 6.4 cannot remove in place. It may be nil.
	Bequeathing func() bool
	// Now is the clock. Nil means CLOCK_BOOTTIME.
	Now func() time.Duration
}

// A Keeper is the address reconciler: it makes the kernel match the wanted state of its Holdings.
// Use one Keeper per Host and Guard. Run makes all changes from one goroutine, and the other
// methods are safe for concurrent use.
type Keeper struct {
	cfg  KeeperConfig
	now  func() time.Duration
	log  *slog.Logger
	kick chan struct{}
	// seq counts the calls of Set on all Holdings. It is written under mu. The loop reads it
	// between operations, so a release never waits for a long list to be added, even another
	// Holding's.
	seq atomic.Uint64

	mu         sync.Mutex
	holdings   []*Holding // in the order of Hold
	held       int        // calls of Hold so far
	closing    bool       // Run is releasing everything before it returns
	stopped    bool       // Run has returned
	mirror     *mirror
	byAddr     map[netip.Addr]*entry        // the newest entry of each Address.Addr; see entry.next
	rivals     map[netip.Addr]bool          // addresses that are entries of several Holdings
	reannounce map[int]bool                 // links whose addresses are to be announced again
	deletes    map[linkAddr]int             // our deletions whose event has not arrived yet
	errs       map[string]error             // current errors, by part
	changed    chan struct{}                // nil until Changed is called
	inherited  map[netip.Addr]inheritedCopy // by Address.Addr
	bequest    *bequest                     // nil until Bequeath is called
	// reloading is set while the loop lists the kernel's state. Events are kept in missed, to be
	// replayed on top of that list. A Snapshot ends the reload.
	reloading bool
	missed    []Event
	behind    bool // the last Snapshot lacks an address that we added
	// adding is set while addresses are being added. overtaken means that an address was removed
	// meanwhile, possibly one that was just added.
	adding, overtaken bool

	loop loopState // belongs to the Run goroutine
}

// NewKeeper returns a Keeper without Holdings. It starts nothing; call Run.
func NewKeeper(cfg KeeperConfig) *Keeper {
	if cfg.Guard == nil {
		cfg.Guard = NoGuard{}
	}
	if cfg.Now == nil {
		cfg.Now = boottime.Now
	}
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if cfg.releaseWithin <= 0 {
		cfg.releaseWithin = 5 * time.Second
	}
	if cfg.Lifetime > 0 {
		cfg.Lifetime = max(cfg.Lifetime.Round(time.Second), time.Second)
	}
	k := &Keeper{
		cfg:        cfg,
		now:        cfg.Now,
		log:        cfg.Logger,
		kick:       make(chan struct{}, 1),
		byAddr:     map[netip.Addr]*entry{},
		rivals:     map[netip.Addr]bool{},
		reannounce: map[int]bool{},
		deletes:    map[linkAddr]int{},
		errs:       map[string]error{},
		inherited:  map[netip.Addr]inheritedCopy{},
		loop:       loopState{queue: newBurstQueue[*entry](), armed: map[netip.Addr]arming{}, raised: map[int]bool{}},
	}
	if cfg.Traffic != nil {
		cfg.Traffic.Tell(k.heard)
	}
	return k
}

// heard records the first traffic on a link since it started running. The switch may have dropped
// earlier announcements.
func (k *Keeper) heard(link int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reannounce[link] = true
	k.wake()
}

// Run reconciles until ctx ends. It then deletes the addresses of all Holdings and returns nil, or
// an error that names those it could not delete within releaseWithin. It must be called only once.
func (k *Keeper) Run(ctx context.Context) error {
	// Changes are watched until the last address is gone.
	watchCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	wg.Go(func() { k.watch(watchCtx) })
	defer func() {
		stop()
		wg.Wait()
		k.setErr("address journal", k.cfg.Journal.flush(time.Second))
		k.mu.Lock()
		k.stopped = true
		k.notifyAll()
		k.mu.Unlock()
	}()

	for ctx.Err() == nil {
		k.sleep(ctx, k.pass())
	}
	return k.finish()
}

// finish releases all addresses permanently.
func (k *Keeper) finish() error {
	k.mu.Lock()
	for _, h := range k.holdings {
		w := h.wanted
		w.Own, h.retained = false, nil
		h.set(w)
	}
	k.closing = true
	k.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.Background(), k.cfg.releaseWithin)
	defer cancel()
	for {
		next := k.pass()
		k.mu.Lock()
		var held []string
		released := true
		for _, h := range k.holdings {
			released = released && h.released()
			held = append(held, h.present()...)
		}
		k.mu.Unlock()
		if released {
			return nil
		}
		if ctx.Err() != nil {
			k.log.Error("addresses are still on the kernel and will not be removed by this process", "vips", fewOf(held))
			return fmt.Errorf("release addresses within %v: still present: %s", k.cfg.releaseWithin, fewOf(held))
		}
		k.sleep(ctx, next)
	}
}

// never is an instant that is never reached.
const never = time.Duration(1<<63 - 1)

// sleep waits until the instant at, for something to do, or for the end of ctx.
func (k *Keeper) sleep(ctx context.Context, at time.Duration) {
	var timeout <-chan time.Time
	if at != never {
		d := at - k.now()
		if d <= 0 {
			return
		}
		timer := time.NewTimer(d)
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-ctx.Done():
	case <-k.kick:
	case <-timeout:
	}
}

// wake makes the loop run another pass. It never blocks.
func (k *Keeper) wake() {
	wait.Notify(k.kick)
}

// notifyAll signals a change that concerns every Holding. It is called with mu held.
func (k *Keeper) notifyAll() {
	for _, h := range k.holdings {
		h.notify()
	}
	k.notify()
}

// notify closes the channel of Changed. It is called with mu held.
func (k *Keeper) notify() {
	if k.changed != nil {
		close(k.changed)
		k.changed = nil
	}
}

// Changed returns a channel that is closed at the next change of any Holding.
func (k *Keeper) Changed() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.changed == nil {
		k.changed = make(chan struct{})
	}
	return k.changed
}

// setErr records the error of a part, or nil, and logs changes.
func (k *Keeper) setErr(part string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if setErr(k.errs, part, err, k.log) {
		k.notifyAll()
	}
}

// setErr records the error of a part in errs, or nil. It logs a change and reports whether there
// was one.
func setErr(errs map[string]error, part string, err error, log *slog.Logger) (news bool) {
	old := errs[part]
	if err == nil {
		if old == nil {
			return false
		}
		delete(errs, part)
		log.Info(part + " works again")
		return true
	}
	errs[part] = err
	if old != nil && old.Error() == err.Error() {
		return false
	}
	log.Error(part+" fails", "reason", err)
	return true
}
