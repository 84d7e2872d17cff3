package reporting

import (
	"context"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file finds the disks that go with this node's ownership. diskwait.go has the successor's side.

// maxDisks keeps the health report small. One disk is enough for a successor to wait.
const maxDisks = 16

// sharedDisks tells the disks of an ownership from those of the machine. A disk is named by its mount point,
// and the keys are the names of groups.
type sharedDisks struct {
	mu sync.Mutex
	// own were mounted before the group's master hook began. After a migration in place there are none.
	own map[string][]string
	// last are the other disks, as of the last look that this node took as the owner.
	last map[string][]string
	// seen has when such a look last found each of them.
	seen map[string]map[string]time.Time
	// owed has the groups for which no successor has heard yet that those disks are free.
	owed    map[string]bool
	failing bool // the last look
	// awaited has what this node's master hooks wait for.
	awaited map[awaitedFrom][]string

	reported atomic.Pointer[map[string][]string]
}

func newSharedDisks() *sharedDisks {
	d := &sharedDisks{
		own: make(map[string][]string), last: make(map[string][]string), seen: make(map[string]map[string]time.Time),
		owed: make(map[string]bool), awaited: make(map[awaitedFrom][]string),
	}
	d.reported.Store(new(map[string][]string))
	return d
}

func without(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(point string) bool { return slices.Contains(some, point) })
}

// beginOwnership takes the disks that are mounted just before the master hook.
func (d *sharedDisks) beginOwnership(group string, mounted []string, before hook.Release) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch before {
	case hook.Released:
		d.own[group] = mounted
	case hook.Doubtful: // an unmount may have failed
		d.own[group] = without(mounted, d.last[group])
	case hook.Pending:
	}
}

// among returns the mounted disks that go with a group.
func (d *sharedDisks) among(mounted []string, group string, owning bool) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	points := without(mounted, d.own[group])
	points = points[:min(len(points), maxDisks)]
	if owning {
		d.last[group], d.owed[group] = points, len(points) > 0
		d.seeLocked(group, points)
	}
	return points
}

func (d *sharedDisks) seeLocked(group string, points []string) {
	maps.DeleteFunc(d.seen[group], func(_ string, at time.Time) bool { return time.Since(at) >= unmountWithin })
	for _, point := range points {
		if d.seen[group] == nil {
			d.seen[group] = make(map[string]time.Time)
		}
		d.seen[group][point] = time.Now()
	}
}

// recent returns the disks that this node had as the owner so lately that their unmount may still run.
func (d *sharedDisks) recent(group string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seeLocked(group, nil)
	return slices.Sorted(maps.Keys(d.seen[group]))
}

func (d *sharedDisks) lastOf(group string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.last[group]
}

func (d *sharedDisks) owe(group string, answer bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.owed[group] = answer
}

func (d *sharedDisks) owesAnswer() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(slices.Collect(maps.Values(d.owed)), true)
}

// mounted returns no disk if the mounts cannot be read, so that only hook_wait applies.
func (o *Observers) mounted() []string {
	points, err := o.Mounted()
	o.disks.mu.Lock()
	defer o.disks.mu.Unlock()
	if err != nil && !o.disks.failing {
		o.Log.Warn("cannot tell whether a shared disk is mounted", "error", err)
	}
	o.disks.failing = err != nil
	return points
}

// mountedOrUnmounting counts a disk until the commands that release a group have ended. In a shutdown, systemd can begin
// the unmount before those commands, so the recent disks count too.
func (o *Observers) mountedOrUnmounting(group string) []string {
	points := o.mounted() // first, because the hooks note a disk before it can leave the table
	for _, more := range [][]string{o.Hooks.Unmounting(group), o.disks.recent(group)} {
		points = slices.Concat(points, without(more, points))
	}
	return points
}

// sharedNow implements hook.Config.Disks.
func (o *Observers) sharedNow(group string) []string {
	return o.disks.among(o.mountedOrUnmounting(group), group, false)
}

// canRelease reports whether a hook of some instances could unmount a disk.
func canRelease(file *config.Config, instances []*config.Instance) bool {
	return slices.ContainsFunc(instances, func(in *config.Instance) bool { return slices.ContainsFunc(file.HooksOf(in), hook.CanRelease) })
}

// releases reports whether a hook of a group could unmount a disk. Just after a start, the node may not know the group's instances.
func (o *Observers) releases(group string) bool {
	file := o.File()
	if !canRelease(file, file.Instances) {
		return false
	}
	instances := o.filedIn(o.Node.State(), group)
	return len(instances) == 0 || canRelease(file, instances)
}

// Disks returns the mount points of the shared disks that this node holds, by the name of the group. It never blocks.
func (o *Observers) Disks() map[string][]string { return *o.disks.reported.Load() }

// WatchDisks keeps Disks up to date. A successor must know of them before this node falls silent.
func (o *Observers) WatchDisks(ctx context.Context) {
	for wait.Sleep(ctx, wait.UntilAligned(time.Second)) == nil {
		if now := o.lookAtDisks(); !reflect.DeepEqual(now, o.Disks()) {
			o.disks.reported.Store(&now)
			o.Inputs.Notify()
		}
	}
}

func (o *Observers) lookAtDisks() (all map[string][]string) {
	file := o.File()
	for _, r := range o.Runners.All() {
		name, owning := o.Node.GroupName(r.ID), r.Owner.View().Owning
		if holds := owning || o.Hooks.Releasing(name); !holds || !canRelease(file, file.Instances) {
			continue
		}
		mounted := o.mounted()
		if !owning {
			mounted = o.mountedOrUnmounting(name)
		}
		if len(mounted) > 0 && !canRelease(file, o.filedIn(o.Node.State(), name)) {
			mounted = nil // they go with another group
		}
		points := o.disks.among(mounted, name, owning)
		if len(points) == 0 {
			continue
		}
		if all == nil {
			all = make(map[string][]string)
		}
		all[name] = points
	}
	return all
}

// heldDisks answers a successor: which disks of a group may this node's hooks still unmount?
func (o *Observers) heldDisks(name string) (points []string) {
	if o.Hooks.Release(name) == hook.Pending && o.releases(name) {
		points = o.disks.among(o.mountedOrUnmounting(name), name, false)
	}
	o.disks.owe(name, len(points) > 0)
	return points
}

// AwaitLastAnswer lets a successor hear that notify_stop has unmounted the disks. It would otherwise take the end
// of this daemon for a crash, and wait on.
func (o *Observers) AwaitLastAnswer() {
	if !o.disks.owesAnswer() {
		return
	}
	for began := time.Now(); o.disks.owesAnswer() && time.Since(began) < stopbudget.LastAnswer-releasePoll; {
		time.Sleep(releasePoll)
	}
	time.Sleep(releasePoll) // the answer is still on its way
}
