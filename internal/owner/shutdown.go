package owner

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/vip"
)

// shutdownLimit limits the handover at shutdown. A long timeout means that the machines stall, and
// giving up early would cost the clients that whole timeout.
func shutdownLimit(timeout time.Duration) time.Duration {
	return min(max(timeout, stopbudget.MinTransfer), stopbudget.Transfer)
}

// A Successor describes the nodes that could take a group over.
type Successor struct{ Exists, HasMasterHook bool }

func successorAmong(nodes []policy.Node) (s Successor) {
	for _, n := range nodes {
		if eligible, _ := policy.Eligible(n); eligible && !n.Self {
			s = Successor{true, s.HasMasterHook || n.HasMasterHook}
		}
	}
	return s
}

// TakeNothing says that the daemon is about to stop. The loop keeps a group that it owns, but takes none.
func (o *Owner) TakeNothing() {
	o.stopping.Store(true)
	o.Wake()
}

// shutdown releases the addresses and hands over, so that other nodes need not wait for the lease
// to expire.
func (o *Owner) shutdown() {
	s := o.cfg.Members.State()
	// Report a fault. Otherwise the best node would get the group back while it is still reachable.
	o.publishReport([]string{policy.Stopping})
	// If VRRP still advertises when shutdown returns, there is no successor.
	defer o.cfg.Consent.Decide(false, false, nil)
	release := func() {
		o.cfg.Gate.Shut()
		o.state = standby
		placed := o.cfg.Addresses(s)
		o.cfg.Keeper.Set(vip.Wanted{Own: false, Addresses: placed.Addresses, Schedule: placed.Schedule})
	}
	defer release()
	standing := o.cfg.Group.Status()
	if !standing.Leading || len(s.Nodes) < 2 {
		return
	}
	queued, cancel := context.WithTimeout(context.Background(), stopbudget.Slot)
	defer cancel()
	o.slot.held = o.slot.slots.acquire(queued)
	ctx, cancel := context.WithTimeout(context.Background(), shutdownLimit(s.Heartbeat.Current))
	defer cancel()
	to, err := o.handOverToAny(ctx, s)
	o.slot.release()
	if err != nil {
		if !errors.Is(err, context.Canceled) {
			o.cfg.Log.Warn("stopping without a handover; the other nodes must wait for the lease to expire", "error", err)
		}
		return
	}
	o.yield()
	release()
	o.awaitSuccessor(context.Background(), s.Nodes[to].Name, standing.Term)
}

// handOverToAny tries the candidates in order of rank until one accepts the group. It is for
// shutdown, when no later iteration can retry.
func (o *Owner) handOverToAny(ctx context.Context, s *state.State) (to string, err error) {
	nodes := o.candidates(s)
	to, err = chooseTarget(s, nodes, "")
	if err != nil {
		o.cfg.Log.Warn("stopping with no eligible successor; the addresses are down until this node returns", "reason", err)
		// No node is eligible to own, but one can lead in the meantime.
		to = anyVoter(slices.DeleteFunc(slices.Clone(nodes), policy.Node.IsStopping))
		if to == "" {
			return "", err
		}
	}
	for {
		err = o.handOver(ctx, to, cause.Stop.Text(o.cfg.Members.Self().Name), false)
		if err == nil || ctx.Err() != nil {
			return to, err
		}
		nodes = slices.DeleteFunc(nodes, func(n policy.Node) bool { return n.ID == to })
		next, none := chooseTarget(s, nodes, "")
		if none != nil {
			return to, err
		}
		o.cfg.Log.Warn("cannot hand over", "reason", "this node is stopping", "error", err)
		to = next
	}
}

// awaitSuccessor waits briefly for the history entry that says the addresses are up on the new
// owner. Until then this voter may be needed for a majority. In addition, the daemon's clean-up
// takes kernel locks, which containers on one machine share with the new owner.
func (o *Owner) awaitSuccessor(ctx context.Context, name string, term uint64) {
	ctx, cancel := context.WithTimeout(ctx, stopbudget.Successor)
	defer cancel()
	for {
		changed := o.cfg.Group.Changed()
		if moves := o.cfg.Members.State().Moves; slices.ContainsFunc(moves[max(0, len(moves)-8):], func(m state.Move) bool {
			return m.Group == o.cfg.Name && m.To == name && m.Term > term
		}) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
