package reporting

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip/route"
)

// This file passes the routes and hooks from one process of this node to the next.

// carried is what one process tells the next. A change to it needs a new inplace.Format.
type carried struct {
	// Hooks has the states whose commands have all run.
	Hooks []hook.Reported `json:"hooks,omitempty"`
	// Items names the routes, rules and static addresses that the process has added.
	Items []string `json:"items,omitempty"`
	// OwnDisks is sharedDisks.own.
	OwnDisks map[string][]string `json:"own_disks,omitempty"`
}

// Settled returns the argument of Continue in the next process, or nil while a hook runs or is due.
func (o *Observers) Settled() (json.RawMessage, error) {
	states, ok := o.Hooks.Settled()
	if !ok {
		return nil, nil
	}
	o.disks.mu.Lock()
	defer o.disks.mu.Unlock()
	return json.Marshal(carried{states, o.Routes.Added(), o.disks.own})
}

// Continue ends Config.Passive. Unless inTime is set, another node may have owned meanwhile, so the hooks for MASTER
// run again. After an error, all hooks do.
func (o *Observers) Continue(settled json.RawMessage, inTime bool) error {
	var last carried
	err := json.Unmarshal(settled, &last)
	o.disks.mu.Lock()
	maps.Copy(o.disks.own, last.OwnDisks)
	o.disks.mu.Unlock()
	if !inTime {
		last.Hooks = slices.DeleteFunc(last.Hooks, func(r hook.Reported) bool { return r.State == hook.Master })
	}
	o.carried.Store(&last)
	o.passive.Store(false)
	o.Snapshots.Notify()
	o.inheritance <- hook.InheritanceOf(last.Hooks)
	return err
}

// SharedDisk looks at the mounts now, and returns one of Disks, or "".
func (o *Observers) SharedDisk() string {
	for _, points := range o.lookAtDisks() {
		return points[0]
	}
	return ""
}

// takeCarried is takeLegacy for Continue.
func (o *Observers) takeCarried(c *config.Config) {
	last := o.carried.Swap(nil)
	if last == nil {
		return
	}
	o.masters = make(map[string]bool)
	for _, r := range last.Hooks {
		if r.Kind == hook.Instance && r.State == hook.Master {
			o.masters[r.Name] = true
		}
	}
	for _, a := range placement.Static(c) {
		o.kept = append(o.kept, route.Item{Address: &a})
	}
	o.kept = appendItems(o.kept, "", c.Static.Routes, c.Static.Rules)
	for _, in := range c.Instances {
		o.kept = appendItems(o.kept, in.Name, in.Routes, in.Rules)
	}
	added := make(map[string]bool, len(last.Items))
	for _, name := range last.Items {
		added[name] = true
	}
	o.kept = slices.DeleteFunc(o.kept, func(i route.Item) bool { return !added[i.String()] })
}

// keptItems implements route.Config.Kept.
func (o *Observers) keptItems() (items []route.Item) {
	items, o.kept = o.kept, nil
	return items
}
