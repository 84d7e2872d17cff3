package owner

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// LevelTransition is the log level at which this node reports gaining or losing ownership. It lies
// between info and warning, and is priority "notice" in the journal.
const LevelTransition = slog.LevelInfo + 2

const (
	// pollInterval is how often the loop runs when no change is signalled.
	pollInterval = time.Second
	// takeoverTime is about how long the Keeper needs to add and announce an address.
	takeoverTime = 2 * time.Millisecond
)

// An Owner is the loop that decides whether this node owns one group. It gives a group up in the
// safe order: first the gate, then the handover, then the addresses.
//
// The fields state and lapse give three states:
//
//	standby  state is standby, and no lapse is active. The gate is shut, and the Keeper deletes the addresses.
//	owning   state is owning. The loop has opened the gate, and the Keeper brings the addresses up.
//	lapsed   state is standby, and a lapse is active. The gate is shut, but silenced addresses stay ("Lapses" in DESIGN.md).
//
// Transitions:
//
//	standby -> owning   becomeOwner  decide returns owning.
//	owning  -> lapsed   beginLapse   The lease has ended, a new term has begun, a handover is prepared, or decide returns standby.
//	                                 A stand-in whose addresses kept answering stays owning in a new term (continues).
//	lapsed  -> owning   resume       decide returns owning while mayResume holds.
//	lapsed  -> standby  endLapse     mayResume fails, a handover succeeds, or decide returns standby despite a valid lease.
//
// One iteration can make several transitions. Only shutdown goes directly from owning to standby, and Run then returns.
//
// The loop assumes that a later lease never has a lower term. DESIGN.md has the rules for the order of the steps.
// These invariants hold after each iteration and each Request:
//   - No lapse is active while state is owning.
//   - The gate is open only in the state owning, and only for periods.term. The converse is false, because Sink.Revoke shuts the gate too.
//   - An iteration ends in the state owning only if the lease that it has read was valid.
//
// A handover leaves some work to the next iteration. These invariants therefore hold only after an iteration that has tried no handover:
//   - The Keeper's last vip.Wanted has Own set if and only if the state is owning or lapsed.
//   - The state is lapsed only with Config.Silent, and only before lapse.until.
//   - View.Owning and the last Report.Owning agree with state, unless the iteration has yielded after a takeover.
type Owner struct {
	cfg      Config
	requests chan *Request
	// leaving is set when this node is about to be removed and must not get the group back.
	leaving atomic.Bool
	// stopping is set when the daemon is about to stop.
	stopping atomic.Bool
	// announcedAt is the time of the last takeover or call of Announce, as Config.Now.
	announcedAt atomic.Int64
	views       publisher

	// Only the loop's goroutine uses the following fields, so they need no lock.
	startedAt  time.Duration
	state      ownership
	lapse      lapse
	standIn    standIn
	leader     leadership
	periods    periods
	slot       handoverSlot
	damping    damping
	monitor    addressMonitor
	reannounce reannouncer
	outage     policy.Outage
	unplaced   unplaced
	replug     replug
	// reportedOwning is the value of Report.Owning that was last published.
	reportedOwning bool
	// version and listVersion identify the state that the Keeper's address list came from.
	version, listVersion uint64
	addresses            []vip.Address
}

// leadership is the loop's state that is reset when the term or this node's role changes.
type leadership struct {
	term        uint64
	leading     bool
	since       time.Duration // the time when the loop first saw this term and role, or resumed after a lapse
	policy      policy.State
	successor   Successor
	pinned      bool     // an operator moved the group here, so it is not preempted
	unreachable []string // members that were not responding in the last iteration as leader
	wasFit      bool     // that of policy.Tenure
	relayFailed bool     // the hand-over to a witness has failed, and is being retried
	drops       policy.Drops
}

// New returns the Owner of a group. It starts nothing; call Run.
func New(c Config) *Owner {
	return &Owner{
		cfg:      c,
		requests: make(chan *Request),
		views:    publisher{changed: make(chan struct{})},
		slot:     handoverSlot{slots: c.Slots},
	}
}

// Run runs the loop. When ctx ends, it releases the addresses, hands over and returns.
func (o *Owner) Run(ctx context.Context) error {
	o.startedAt = o.cfg.Now()
	timer := time.NewTimer(0)
	defer timer.Stop()
	var stint wait.Stint
	for {
		stint.Begin()
		changed := o.cfg.Members.Changed()
		here := o.cfg.Group.Changed()
		kept := o.cfg.Keeper.Changed()
		next := o.step(ctx)
		o.slot.release()
		if next == pollInterval {
			next = wait.UntilAligned(pollInterval)
		}
		timer.Reset(next)
		stint.GiveWay()
		for waiting := true; waiting; {
			waiting = false
			select {
			case <-ctx.Done():
				o.shutdown()
				return nil
			case r := <-o.requests:
				o.request(ctx, r)
			case <-changed:
				if o.cfg.Patience > 0 && next > o.cfg.Patience {
					changed, waiting = nil, true
					timer.Reset(o.cfg.Patience)
				}
			case <-here:
			case <-kept:
			case <-o.cfg.Sink.wake:
			case o.slot.awaited() <- struct{}{}:
				o.slot.held = true
			case <-timer.C:
			}
		}
	}
}

// Wake makes the loop run an iteration at once.
func (o *Owner) Wake() { o.cfg.Sink.Notify() }
