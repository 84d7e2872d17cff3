package reporting

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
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
// daemon still serves connections of a group. Its notify_stop runs only after them, which is too late to wait for.
func (o *Observers) HookRoutes(peers *http.ServeMux, drains func(group string) bool) {
	api.HandlePeer(peers, pathReleasing, func(_ context.Context, group string) (bool, error) {
		return o.Hooks.Releasing(o.Node.GroupName(group)) && !drains(group), nil
	})
}

// awaitRelease implements hook.AwaitRelease.
func (o *Observers) awaitRelease(ctx context.Context, name string, term uint64) {
	s, self := o.Node.State(), o.Node.Self().NodeID
	for _, id := range o.Node.Groups() {
		g := o.Node.Group(id)
		if g == nil || o.Node.GroupName(id) != name {
			continue
		}
		release, ago := g.LastRelease()
		limit := o.File().Raft.HookWait - ago
		if handedOver := release.To == self && release.Term+1 == term; !handedOver || limit <= 0 {
			return
		}
		defer o.Checks.Excuse(o.filedIn(s, name))()
		// The node that handed over may only have passed the group on, so all that are alive are asked.
		var asking sync.WaitGroup
		for _, n := range s.Nodes {
			silent, heard := g.Contact(n.ID)
			alive := n.ID == release.From || heard && policy.InContact(silent, s.Heartbeat.Current)
			if alive && n.ID != self && !n.Witness {
				asking.Go(func() { o.awaitMember(ctx, n, id, limit) })
			}
		}
		asking.Wait()
	}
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

func (o *Observers) awaitMember(ctx context.Context, n state.NodeRecord, group string, limit time.Duration) {
	began := time.Now()
	for first := true; o.isReleasing(ctx, n, group); first = false {
		if first {
			o.Log.Info("hooks wait for those of the previous owner", "member", n.Name, "group", o.Node.GroupName(group))
		}
		if time.Since(began) >= limit {
			o.Log.Warn("hooks start although those of the previous owner still run", "member", n.Name, "hint", "if they must not overlap, raise hook_wait")
			return
		}
		if wait.Sleep(ctx, releasePoll) != nil {
			return
		}
	}
}

// isReleasing is false for a member that has stopped or died, or whose version lacks the question.
func (o *Observers) isReleasing(ctx context.Context, n state.NodeRecord, group string) (releasing bool) {
	ctx, cancel := context.WithTimeout(wait.Urgently(ctx), max(releaseReply, o.Node.State().Heartbeat.Current))
	defer cancel()
	err := o.Node.Call(ctx, n.Address, pathReleasing, group, &releasing)
	return err == nil && releasing
}
