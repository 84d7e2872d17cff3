package reporting

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip/route"
)

// This file passes the routes and hooks between a keepalived on this machine and the observers.

// Succeed ends Config.Passive. keepalived has ended as the master of some instances. The hooks wait for InheritHooks.
func (o *Observers) Succeed(masters []string) {
	o.legacy.Store(&masters)
	o.passive.Store(false)
	o.Snapshots.Notify()
}

// InheritHooks starts the hooks in keepalived's states. Call it once, after Succeed.
// unfinished has the lines of the commands that keepalived ran, each with a test for the processes that are left of that run.
func (o *Observers) InheritHooks(masters []string, unfinished map[config.Pos]func() bool) {
	i := hook.Inheritance{States: statesOf(o.File(), masters), Unfinished: make(map[config.Pos]bool), Lingering: unfinished}
	for line := range unfinished {
		i.Unfinished[line] = true
	}
	o.inheritance <- i
}

func (o *Observers) awaitInheritance(ctx context.Context) (hook.Inheritance, error) {
	select {
	case inheritance := <-o.inheritance:
		return inheritance, nil
	case <-ctx.Done():
		return hook.Inheritance{}, ctx.Err()
	}
}

// statesOf returns the states of a keepalived that is the master of some instances.
func statesOf(c *config.Config, masters []string) map[hook.Subject]hook.State {
	states := make(map[hook.Subject]hook.State)
	for _, in := range c.Instances {
		state := hook.Backup
		if slices.Contains(masters, in.Name) {
			state = hook.Master
		}
		states[hook.Subject{Kind: hook.Instance, Name: in.Name}] = state
		states[hook.Subject{Kind: hook.Group, Name: in.SyncGroup}] = state
	}
	return states
}

// takeLegacy counts keepalived's instances as served until now, so that their routes need not wait for an announcement.
func (o *Observers) takeLegacy(c *config.Config) {
	masters := o.legacy.Swap(nil)
	if masters == nil {
		return
	}
	o.masters, o.inherited = make(map[string]bool), appendItems(nil, "", c.Static.Routes, c.Static.Rules)
	for _, in := range c.Instances {
		if slices.Contains(*masters, in.Name) {
			o.masters[in.Name], o.inherited = true, appendItems(o.inherited, in.Name, in.Routes, in.Rules)
		}
	}
}

// inheritedItems implements route.Config.Inherited.
func (o *Observers) inheritedItems() (items []route.Item) {
	items, o.inherited = o.inherited, nil
	return items
}

// ExpectKeepalived returns when the addresses that this node serves would survive their deletion. A starting keepalived
// deletes them, and a packet that came before they are back would be lost.
func (o *Observers) ExpectKeepalived(ctx context.Context) error {
	o.expecting.Store(true)
	o.Routes.Look()
	for _, p := range o.present(o.snapshot()) {
		in := o.File().InstancesByName()[p.Name]
		if in == nil || p.State != hook.Master {
			continue
		}
		for slices.ContainsFunc(localRoutes(in), func(i route.Item) bool { return !o.Routes.Tried(i) }) {
			if err := wait.Sleep(ctx, time.Millisecond); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *Observers) awaitsKeepalived() bool { return o.expecting.Load() && o.KeepalivedReturns() }

// localRoutes make the kernel accept the packets to an instance's addresses while those are absent. The guard covers them too.
func localRoutes(in *config.Instance) (items []route.Item) {
	const metric = 7355 // any but that of the kernel's own local routes
	for _, a := range in.Addresses {
		ip := a.Prefix.Addr()
		if ip.IsLinkLocalUnicast() {
			continue
		}
		r := &iproute.Route{
			Text: fmt.Sprintf("local %s dev lo metric %d", ip, metric), Type: unix.RTN_LOCAL, Scope: unix.RT_SCOPE_HOST,
			Dst: netip.PrefixFrom(ip, ip.BitLen()), Hops: []iproute.Hop{{Dev: "lo"}}, Metric: metric,
		}
		items = append(items, route.Item{Route: r, Owner: in.Name, Transient: true})
	}
	return items
}

// Bequeath leaves the hooks and routes to keepalived.
func (o *Observers) Bequeath(ctx context.Context) error {
	o.Hooks.Bequeath()
	err := o.Routes.Bequeath(ctx)
	o.passive.Store(true)
	return err
}
