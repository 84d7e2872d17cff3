package reporting

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// pathReleasing asks a member whether its hooks are still giving up a group, by ID.
	pathReleasing = "/v1/hooks-releasing"
	releasePoll   = 20 * time.Millisecond
	// releaseReply is how long a member may take to reply before it counts as dead.
	releaseReply = time.Second
)

// HookRoutes registers what a successor asks of this node's hooks. drains reports whether a stopping
// daemon still serves connections of a group. Its notify_stop runs only after them, which only a disk is worth waiting for.
func (o *Observers) HookRoutes(peers *http.ServeMux, drains func(group string) bool) {
	api.HandlePeer(peers, pathReleasing, func(_ context.Context, group string) (bool, error) {
		return o.Hooks.Releasing(o.Node.GroupName(group)) && !drains(group), nil
	})
	api.HandlePeer(peers, pathDisks, func(_ context.Context, group string) ([]string, error) {
		return o.heldDisks(o.Node.GroupName(group)), nil
	})
}

// A takeover is the start of an ownership period of this node.
type takeover struct {
	id, name string // of the group
	at       time.Time
	// masterDown is how long keepalived would wait for a silent master.
	masterDown time.Duration
}

// awaitRelease implements hook.AwaitRelease.
func (o *Observers) awaitRelease(ctx context.Context, name string, term uint64) {
	for _, r := range o.Runners.All() {
		g := o.Node.Group(r.ID)
		if g == nil || o.Node.GroupName(r.ID) != name {
			continue
		}
		file := o.File()
		if file.Raft.HookWait > 0 {
			o.awaitPredecessors(ctx, r, g, term)
		}
		if ctx.Err() == nil && canRelease(file, file.Instances) {
			o.disks.beginOwnership(name, o.mounted(), o.Hooks.Release(name))
		}
	}
}

// awaitPredecessors waits for the hooks of the node that has handed over, for the disks of any node, and for a provider.
func (o *Observers) awaitPredecessors(ctx context.Context, r *grouprunner.Runner, g *group.Group, term uint64) {
	s, self, instances := o.Node.State(), o.Node.Self().NodeID, r.State().Instances
	t := takeover{id: r.ID, name: o.Node.GroupName(r.ID), at: time.Now(), masterDown: o.Runners.MasterDown(instances)}
	release, ago := g.LastRelease()
	handedOver, limit := release.To == self && release.Term+1 == term, o.File().Raft.HookWait-ago
	var waits []func()
	if handedOver && cause.Of(release.Reason) == cause.Stop {
		waits = append(waits, func() { o.awaitProvider(ctx, t, instances) })
	}
	reports, lastLeader := o.Runners.Disks(t.name), g.HeardLeaders()[0].NodeID
	for _, n := range s.Nodes {
		if n.ID == self || n.Witness {
			continue
		}
		// The node that handed over may only have passed the group on, so all that are alive are asked.
		silent, heard := g.LastAck(n.ID)
		alive := n.ID == release.From || heard && policy.InContact(silent, s.Heartbeat.Current)
		suspect := suspectOf(reports[n.ID], o.disks.lastOf(t.name), n.ID == lastLeader, t.at, s.Heartbeat.Current)
		if asked := handedOver && alive && limit > 0; asked {
			waits = append(waits, func() { o.awaitMember(ctx, t, n, suspect, limit) })
		} else if len(suspect.disks) > 0 && len(without(suspect.disks, o.mounted())) > 0 {
			waits = append(waits, func() { o.awaitDisks(ctx, t, n, suspect) })
		}
	}
	if len(waits) == 0 {
		return
	}
	defer o.Checks.Excuse(o.filedIn(s, t.name))()
	var waiting sync.WaitGroup
	for _, await := range waits {
		waiting.Go(await)
	}
	waiting.Wait()
}

// filedIn returns the instances of this node's file that belong to a group, by name.
func (o *Observers) filedIn(s *state.State, group string) (out []*config.Instance) {
	filed := o.File().InstancesFor(s.Instances)
	for _, shared := range s.Instances {
		if in := filed[shared.Name]; in != nil && cmp.Or(shared.Group, state.DefaultGroup) == group {
			out = append(out, in)
		}
	}
	return out
}

// awaitMember waits for a member's hooks until limit after the takeover, and for its disks beyond that.
func (o *Observers) awaitMember(ctx context.Context, t takeover, n state.NodeRecord, s suspect, limit time.Duration) {
	defer o.showAwaited(t, n, nil)
	for first := true; o.isReleasing(ctx, n, t.id); first = false {
		if first {
			if len(s.disks) > 0 {
				o.showAwaited(t, n, without(s.disks, o.mounted()))
			}
			o.Log.Info("hooks wait for those of the previous owner", "member", n.Name, "group", t.name)
		}
		s.silentSince = time.Now()
		if time.Since(t.at) >= limit {
			if !o.awaitDisks(ctx, t, n, s) && ctx.Err() == nil {
				o.Log.Warn("hooks start although those of the previous owner still run", "member", n.Name, "hint", "if they must not overlap, raise hook_wait")
			}
			return
		}
		if wait.Sleep(ctx, releasePoll) != nil {
			return
		}
	}
	if len(s.disks) > 0 { // it may be silent, or run notify_stop only after a drain
		o.awaitDisks(ctx, t, n, s)
	}
}

func (o *Observers) replyWithin() time.Duration {
	return max(releaseReply, o.Node.State().Heartbeat.Current)
}

// isReleasing is false for a member that has stopped or died, or whose version lacks the question.
func (o *Observers) isReleasing(ctx context.Context, n state.NodeRecord, group string) (releasing bool) {
	ctx, cancel := context.WithTimeout(wait.Urgently(ctx), o.replyWithin())
	defer cancel()
	err := o.Node.Call(ctx, n.Address, pathReleasing, group, &releasing)
	return err == nil && releasing
}
