package reporting

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip/route"
)

// errVirtual: the address came to the cluster after the file was read.
var errVirtual = errors.New("the address is a virtual address, which only its owner may have")

// items returns what the kernel must have besides virtual addresses: the static items, and the
// routes and rules of instances in which this node is master. Their addresses are added and
// announced by then, so a takeover never waits for a route. A VRRP instance sends no notification
// when it becomes master, so more is true while such an instance may have items.
func (o *Observers) items() (out []route.Item, more bool) {
	if o.passive.Load() {
		return nil, false
	}
	c := o.File()
	o.takeLegacy(c)
	o.takeCarried(c)
	for _, a := range placement.Static(c) {
		item := route.Item{Address: &a}
		// Another node may have the same link-local address on another link, if the file says so.
		if ip := a.Prefix.Addr(); !ip.IsLinkLocalUnicast() && o.IsVirtual(ip) {
			item.Barred = errVirtual
		}
		out = append(out, item)
	}
	out = appendItems(out, "", c.Static.Routes, c.Static.Rules)
	returns := o.awaitsKeepalived()
	if !returns && !slices.ContainsFunc(c.Instances, func(in *config.Instance) bool { return len(in.Routes)+len(in.Rules) > 0 || refuses(in) }) {
		o.masters = nil
		return out, false
	}
	masters := make(map[string]bool)
	refused := make(map[string][]netip.Prefix)
	for _, p := range o.present(o.snapshot()) {
		refused[p.Name] = p.Addresses
		masters[p.Name] = p.State == hook.Master || p.Owns && o.masters[p.Name]
	}
	o.masters = masters
	for _, in := range c.Instances {
		if refuses(in) { // before it is owned
			for _, a := range refused[in.Name] {
				out = append(out, route.Item{Refused: a.Addr(), Owner: in.Name})
			}
		}
		if masters[in.Name] {
			out = appendItems(out, in.Name, in.Routes, in.Rules)
		}
		if masters[in.Name] && returns {
			out = append(out, localRoutes(in)...)
		}
	}
	return out, true
}

// routed hides an instance's master state until its routes and rules have been tried. A hook may
// need them, and keepalived also adds them first.
func routed(c *config.Config, all []hook.Present, tried func(route.Item) bool) []hook.Present {
	file := c.InstancesByName()
	for i, p := range all {
		in := file[p.Name]
		if in == nil || p.State != hook.Master {
			continue
		}
		items := appendItems(nil, p.Name, in.Routes, in.Rules)
		if slices.ContainsFunc(items, func(i route.Item) bool { return !tried(i) }) {
			all[i].State = hook.Unknown
		}
	}
	return all
}

// refuses tells whether an instance's addresses take no packets here. The owner of an address
// (priority 255) always does (RFC 9568, 6.1).
func refuses(in *config.Instance) bool { return in.NoAccept && in.Priority < 255 }

func appendItems(to []route.Item, instance string, routes []config.Route, rules []config.Rule) []route.Item {
	for _, r := range routes {
		to = append(to, route.Item{Route: &r.Route, Owner: instance})
	}
	for _, r := range rules {
		to = append(to, route.Item{Rule: &r.Rule, Owner: instance})
	}
	return to
}

// Problems are those of routes, rules and static addresses.
func (o *Observers) Problems() []string {
	var out []string
	for _, p := range o.Routes.Problems() {
		text := p.String()
		if p.Item.Address != nil {
			text = "static " + text
		}
		out = append(out, text)
	}
	return out
}

// missing are the static items that cannot be there, of those that a track_group depends on.
func missing(c *config.Config, problems []route.Problem) (out []check.Missing) {
	for _, p := range problems {
		group := trackGroupOf(c, p.Item)
		i := slices.IndexFunc(c.TrackGroups, func(g *config.TrackGroup) bool { return group != "" && g.Name == group })
		if i >= 0 {
			out = append(out, check.Missing{Name: p.Item.String(), Why: p.Err.Error(), Instances: c.TrackGroups[i].Instances})
		}
	}
	return out
}

func trackGroupOf(c *config.Config, i route.Item) string {
	switch {
	case i.Owner != "":
		return "" // it is an instance's own
	case i.Route != nil:
		return i.Route.TrackGroup
	case i.Rule != nil:
		return i.Rule.TrackGroup
	}
	for _, a := range c.Static.Addresses {
		if a.Prefix.Addr() == i.Address.Prefix.Addr() && a.Dev == i.Address.Link {
			return a.TrackGroup
		}
	}
	return ""
}
