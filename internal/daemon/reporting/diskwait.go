package reporting

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// pathDisks asks a member which disks of a group, by ID, its hooks have yet to unmount.
	pathDisks = "/v1/hooks-disks"
	// unmountWithin limits the wait for a hook that does not unmount its disk.
	unmountWithin = time.Minute
	// reportLag is by how much a member can have outlived its last report.
	reportLag = 2 * time.Second
)

// A suspect is a member that may have a shared disk mounted.
type suspect struct {
	// disks are those that it is believed to hold. Without any, only its answer counts.
	disks []string
	// silentSince is its last answer, or the latest time at which its lease can have ended.
	silentSince time.Time
}

// suspectOf judges a member by its last report. had are the disks of this node's own last ownership, which a previous
// owner may have mounted too recently for a report. Any other member has lost its lease soon after its last report.
func suspectOf(report grouprunner.DiskReport, had []string, wasLast bool, took time.Time, timeout time.Duration) suspect {
	if wasLast {
		return suspect{slices.Concat(report.Points, had), took}
	}
	return suspect{report.Points, earlier(took, time.Now().Add(reportLag+timeout-report.Age))}
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// awaitDisks waits while a member's hooks have yet to unmount a disk that this node has not mounted. A silent member
// gets as long as keepalived would have given it. It reports whether there was such a disk.
func (o *Observers) awaitDisks(ctx context.Context, t takeover, n state.NodeRecord, s suspect) (waited bool) {
	here := o.mounted()
	disks, silentSince := without(s.disks, here), s.silentSince
	limit := t.at.Add(max(unmountWithin, o.File().Raft.HookWait))
	defer o.showAwaited(t, n, nil)
	for {
		giveUp := earlier(silentSince.Add(t.masterDown), limit)
		held, err := o.askDisks(ctx, n, t.id, giveUp)
		if err == nil {
			disks, silentSince = without(held, here), time.Now()
		}
		switch {
		case len(disks) == 0, ctx.Err() != nil:
			return waited
		case !time.Now().Before(limit):
			o.Log.Warn("hooks start although the previous owner has not unmounted a disk", "member", n.Name, "mounts", disks, "hint", "if it needs longer, raise hook_wait")
			return true
		case err != nil && !time.Now().Before(giveUp):
			return waited
		case !waited:
			o.Log.Info("hooks wait until the previous owner has unmounted a disk", "member", n.Name, "group", t.name, "mounts", disks)
		}
		waited = true
		o.showAwaited(t, n, disks)
		if wait.Sleep(ctx, releasePoll) != nil {
			return true
		}
	}
}

// askDisks fails for a member that is silent, or whose version lacks the question.
func (o *Observers) askDisks(ctx context.Context, n state.NodeRecord, group string, by time.Time) (points []string, err error) {
	ctx, cancel := context.WithDeadline(wait.Urgently(ctx), earlier(by, time.Now().Add(o.replyWithin())))
	defer cancel()
	err = o.Node.Call(ctx, n.Address, pathDisks, group, &points)
	return points, err
}

// awaitedFrom names a group, and the ID of a member that holds its disks.
type awaitedFrom struct{ group, member string }

// showAwaited lets the health report name the disks that a takeover waits for.
func (o *Observers) showAwaited(t takeover, n state.NodeRecord, disks []string) {
	o.disks.mu.Lock()
	defer o.disks.mu.Unlock()
	from := awaitedFrom{t.name, n.ID}
	if slices.Equal(o.disks.awaited[from], disks) {
		return
	}
	delete(o.disks.awaited, from)
	if len(disks) > 0 {
		o.disks.awaited[from] = disks
	}
	o.Inputs.Notify()
}

// MasterHooks is hook.Hooks.MasterHooks with the disks that they wait for.
func (o *Observers) MasterHooks() []api.MasterHook {
	all := o.Hooks.MasterHooks()
	o.disks.mu.Lock()
	defer o.disks.mu.Unlock()
	for i, h := range all {
		for from, disks := range o.disks.awaited {
			if from.group == h.Group {
				all[i].Disks = append(all[i].Disks, without(disks, all[i].Disks)...)
			}
		}
		slices.Sort(all[i].Disks)
	}
	return all
}
