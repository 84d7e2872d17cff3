package owner

import (
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Leaving is the entry in View.Faults of a node that an operator is removing from the cluster.
const Leaving = "it is leaving the cluster"

// A Request asks the loop to hand the group over.
type Request struct {
	To     string // node ID; "" selects the best node
	Reason string
	Manual bool // requested by an operator: the target is not preempted afterwards
	// Leaves means that this node is leaving the cluster. The group is not given back to it, and a
	// better node may preempt the target.
	Leaves bool
	// Anyone makes any reachable voter the leader if no other node is eligible to own.
	Anyone bool
	done   chan error
	Moved  string // node ID of the target; set before Move returns
}

// Move asks the loop to hand the group over and waits for the result. It sets r.Moved.
func (o *Owner) Move(ctx context.Context, r *Request) error {
	r.done = make(chan error, 1)
	select {
	case o.requests <- r:
		return <-r.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stay cancels the effect of Request.Leaves.
func (o *Owner) Stay() { o.leaving.Store(false) }

// storesWithin is how long a drained owner serves on while its successor stores the log.
const storesWithin = 2 * time.Second

// awaitLog waits until a node has the committed entries. The drain is one of them, and was committed just now, perhaps
// without that node. The transfer would wait for its disk too, but with the addresses down.
func (o *Owner) awaitLog(ctx context.Context, to string) {
	defer o.keepAlive(storesWithin)()
	ctx, cancel := context.WithTimeout(ctx, storesWithin)
	defer cancel()
	for !o.cfg.Group.HasLog(to) && o.standing().Leading && wait.Sleep(ctx, time.Millisecond) == nil {
	}
}

// handOver performs a planned move. All possible preparation happens while the addresses are still
// served. Then the gate is shut, the voters are released from their promise, and leadership is
// transferred.
//
// If a guard silences the addresses, they are deleted only after the transfer. Deleting many
// addresses is slow, and they are still in place if the transfer fails.
func (o *Owner) handOver(ctx context.Context, to, reason string, manual bool) (err error) {
	began := o.cfg.Now()
	defer o.keepAlive(handoverLimit(o.cfg.Members.State().Heartbeat.Promise()))()
	defer func() {
		if err != nil {
			o.damping.retries.Fail(began, o.cfg.Now(), to)
		} else {
			o.damping.retries = policy.Retries{}
		}
	}()
	if err := o.cfg.Group.Prepare(ctx, to); err != nil {
		return err
	}
	was := o.state
	if was == owning {
		var done func(moved bool)
		ctx, done = o.depart(ctx, to)
		defer func() { done(err == nil) }()
		o.beginLapse("the hand-over to " + NameOf(o.cfg.Members.State(), to) + " failed")
	} else {
		o.cfg.Gate.Shut()
	}
	o.setView("handing over: "+reason, nil)
	s := o.cfg.Members.State()
	if !o.cfg.Silent {
		placed := o.cfg.Addresses(s)
		o.cfg.Keeper.Set(vip.Wanted{Own: false, Addresses: placed.Addresses, Schedule: placed.Schedule})
	}
	if was == owning && !o.cfg.Silent {
		bounded, cancel := context.WithTimeout(ctx, stopbudget.Release)
		err := o.cfg.Keeper.WaitReleased(bounded)
		cancel()
		if err != nil {
			return fmt.Errorf("handover cancelled because the addresses are still active on this node: %w", err)
		}
	}
	o.cfg.Log.Info("handing over", "to", s.Nodes[to].Name, "reason", reason)
	o.damping.handedIn = o.leader.term
	if err := o.cfg.Group.Transfer(ctx, to, reason, manual); err != nil {
		o.damping.misses.Refused(o.cfg.Now(), to, o.candidates(s))
		return err
	}
	o.damping.misses.Tried(o.cfg.Now(), to)
	if o.lapse.active() { // a leader that did not own has no ownership to lose
		o.endLapse("handed over to " + s.Nodes[to].Name + ": " + reason)
	}
	// This node advertised itself as VRRP master until now, and the new owner does from now on, so
	// the VRRP peers see one master throughout.
	o.cfg.Consent.Decide(false, true, nil)
	return nil
}

// request performs a requested move and sends the result to r.done.
func (o *Owner) request(ctx context.Context, r *Request) {
	standing := o.cfg.Group.Status()
	if !standing.Leading {
		r.done <- state.Refuse(state.CodeNotLeader, "try again", "this node is no longer the leader")
		return
	}
	s := o.cfg.Members.State()
	if r.To == o.cfg.Members.Self().NodeID && o.state == owning {
		// The target already owns the group. It keeps the group as if it had been moved here.
		o.leader.pinned, r.Moved = r.Manual, r.To
		r.done <- nil
		return
	}
	nodes := o.candidates(s)
	if r.Leaves {
		// Report a fault, or the next leader would give the group back.
		o.leaving.Store(true)
		o.publishReport([]string{Leaving})
	}
	to, err := chooseTarget(s, nodes, r.To)
	if optional := !r.Leaves && !r.Anyone; err == nil && optional {
		to, err = chooseTarget(s, nodes, to) // the best other node must pass the same test as a named one
	}
	if err != nil && r.Anyone {
		to = anyVoter(nodes)
		if to != "" {
			err = nil
		}
	}
	if err == nil {
		err = o.handOver(ctx, to, r.Reason, r.Manual)
	}
	r.Moved = to
	r.done <- err
	if err == nil {
		o.yield()
	}
}

// chooseTarget validates the target of a requested move, or selects the best one if to is "".
func chooseTarget(s *state.State, nodes []policy.Node, to string) (string, error) {
	if to == "" {
		for _, id := range policy.Rank(nodes, "") {
			if id != selfIn(nodes).ID {
				return id, nil
			}
		}
		why := ""
		for _, n := range nodes {
			if ok, reason := policy.Eligible(n); !ok && !n.Self {
				why += "; " + n.Name + " " + reason
			}
		}
		return "", state.Refuse(state.CodeTransfer, `see "raftvip status"`, "no other node can take over%s", why)
	}
	for _, n := range nodes {
		if n.ID != to {
			continue
		}
		if n.Self {
			if ok, why := policy.Eligible(n); !ok {
				return "", state.Refuse(state.CodeTransfer, `see "raftvip status"`, "%s cannot own: it %s", n.Name, why)
			}
			return "", state.Refuse(state.CodeTransfer, `see "raftvip status"`, "%s leads already but does not own the addresses yet", n.Name)
		}
		if ok, why := policy.Eligible(n); !ok {
			return "", state.Refuse(state.CodeTransfer, `see "raftvip status"`, "%s cannot take over: it %s", n.Name, why)
		}
		if harm, harmful := policy.HarmOf(selfIn(nodes), n); harmful {
			return "", state.Refuse(state.CodeTransfer, harm.Fix, "%s", harm.Why)
		}
		return to, nil
	}
	return "", state.Refuse(state.CodeNotFound, `see "raftvip node list"`, "no node %s", to)
}

// anyVoter returns a reachable voter that could lead without serving the addresses, or "".
func anyVoter(nodes []policy.Node) string {
	for _, n := range nodes {
		canLead := n.Voter && n.Connected
		if canLead && !n.Self {
			return n.ID
		}
	}
	return ""
}

// selfIn returns this node, or the zero Node if it is no member.
func selfIn(nodes []policy.Node) policy.Node {
	for _, n := range nodes {
		if n.Self {
			return n
		}
	}
	return policy.Node{}
}
