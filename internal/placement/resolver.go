package placement

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
	"unsafe"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// The owner checks all addresses in every loop iteration. With a thousand addresses, resolving them
// each time would take longer than a takeover. So results are cached until their inputs are
// replaced.

// Same reports whether two slices are the identical slice. The slices compared here are immutable.
func Same[T any](a, b []T) bool {
	return len(a) == len(b) && unsafe.SliceData(a) == unsafe.SliceData(b)
}

// resolvedGroup caches the resolved addresses of one group.
type resolvedGroup struct {
	placements []Placement
	instances  []state.Instance
	config     *config.Config
	links      []vip.Link
	vmacs      map[string]string
	made       map[VirtualMAC]Made
	gate       uint32

	addrs  []vip.Address
	of     []string            // the instance of each
	on     []string            // interfaces that have some
	faults map[string][]string // by instance
	// unplaced have an error that is no fault of their instance.
	unplaced []Placement
	// unlisted are those that only another node's file has, including the unplaced ones.
	unlisted []Placement
	// ungated has the addresses with config.ByProvider, and gated the others.
	ungated map[netip.Addr]bool
	gated   []vip.Address
	// warnings describe addresses that stay on their interface although resolution is now
	// ambiguous.
	warnings []string
	// until is when to resolve again even if nothing changes; 0 for never.
	until time.Duration
	// part has the addresses without those of the instances in fault.
	part []vip.Address
	out  []string
}

// A Config has the inputs of address resolution.
type Config struct {
	Log *slog.Logger
	// File is the node's file as last read.
	File    func() *config.Config
	Links   *Links
	Hearing interface {
		Follow(ask map[string]netip.Addr)
	}
	// VMACs are the interfaces with a virtual MAC, by instance with vrrp hybrid.
	VMACs func() map[string]string
	// Virtual are the interfaces with a virtual MAC of instances without VRRP.
	Virtual VirtualMACs
	// Unguarded says why this node must not own an address on an interface, or "".
	Unguarded func(link string) string
}

// Resolver resolves addresses to this node's interfaces, both for the cluster and for local instances
// with "vrrp only". A witness has a nil Resolver, which resolves no addresses.
type Resolver struct {
	Config

	mu       sync.Mutex
	resolved map[string]resolvedGroup // by group
	// unguardedSince has the virtual MAC interfaces that the guard does not cover yet.
	unguardedSince map[string]time.Duration
	// asked has the interfaces to watch for traffic, keyed by the requesting group or "vrrp only"
	// instance.
	asked map[string]map[string]netip.Addr

	// sites are where the cluster's addresses were placed, plainSites those of instances
	// with "vrrp only".
	sites, plainSites Sites
	// own is as of the interfaces ownOf.
	own   ownAddresses
	ownOf []vip.Link
}

// New returns a Resolver with no addresses.
func New(c Config) *Resolver { return &Resolver{Config: c} }

// Addresses resolves the addresses of a group to this node's interfaces. gate is the group's gate
// number in the guard. routers and checks have the faults of virtual routers and checks, by
// instance.
//
// faults lists why this node must not own the group: an address without an interface, an unguarded
// interface, or a fault of a virtual router. If these faults and those of the checks affect only
// some instances of the default group, out names those instances and their addresses are omitted.
// The caller must not modify the results.
func (p *Resolver) Addresses(group string, gate uint32, s *state.State, routers, checks map[string][]string) (addrs []vip.Address, schedule vip.Schedule, faults []string, out policy.Outage) {
	schedule = vip.DefaultSchedule()
	if p == nil {
		return nil, schedule, nil, out
	}
	now := resolvedGroup{instances: s.Instances, config: p.File(), links: p.Links.Current(), vmacs: p.VMACs(), made: p.Virtual.Made(), gate: gate}
	p.mu.Lock()
	was := p.resolved[group]
	p.mu.Unlock()
	if was.config == now.config && Same(was.instances, now.instances) && Same(was.links, now.links) && maps.Equal(was.vmacs, now.vmacs) && maps.Equal(was.made, now.made) && (was.until == 0 || boottime.Now() < was.until) {
		now = was
	} else {
		now.placements = p.ResolveWithVMACs(s.Instances)
		p.Virtual.Follow(gate, virtualOf(now.placements, s.Instances, now.config), len(now.vmacs) > len(was.vmacs))
		p.forget(group, now.placements)
		now.fill(now.placements, schedule)
		now.until = p.sites.until()
		for _, w := range now.warnings {
			if !slices.Contains(was.warnings, w) {
				p.Log.Warn("keeping an address on its current interface", "reason", w)
			}
		}
		p.listenOn("group "+group, now.gated, now.vmacs)
		p.mu.Lock()
		if p.resolved == nil {
			p.resolved = make(map[string]resolvedGroup)
		}
		p.resolved[group] = now
		p.mu.Unlock()
	}
	here := join(now.faults, routers)
	if group == state.DefaultGroup {
		out = outage(s.Instances, now.config, join(checks, here))
	}
	addrs = p.without(group, now, out.Instances)
	if out.Addresses == 0 {
		for _, name := range slices.Sorted(maps.Keys(here)) {
			for _, text := range here[name] {
				faults = addFault(faults, text)
			}
		}
	}
	for _, link := range now.on {
		faults = addNew(faults, p.unguarded(link, now))
	}
	return addrs, schedule, faults, out
}

// forget removes the sites of addresses that no group has any more. placements are those of one
// group.
func (p *Resolver) forget(group string, placements []Placement) {
	p.mu.Lock()
	all := slices.Clone(placements)
	for name, other := range p.resolved {
		if name != group {
			all = append(all, other.placements...)
		}
	}
	p.mu.Unlock()
	p.sites.forget(all)
}

// Placements returns where Addresses last placed all addresses of a group, whatever their faults.
// The caller must not modify the result.
func (p *Resolver) Placements(group string) []Placement {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resolved[group].placements
}

// Listed returns the addresses of a group that Addresses last placed, including those that it omitted.
// The caller must not modify the result.
func (p *Resolver) Listed(group string) []vip.Address {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resolved[group].addrs
}

// Unplaced counts the addresses of other nodes' files for which Addresses last found no interface. It omits
// those that out has already.
func (p *Resolver) Unplaced(group string, out policy.Outage) (unplaced policy.Outage) {
	if p == nil {
		return unplaced
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.resolved[group]
	for _, at := range g.unplaced {
		if !slices.Contains(out.Instances, at.Instance) {
			unplaced = policy.Outage{Addresses: unplaced.Addresses + 1, Total: len(g.placements), Reason: at.Err.Error()}
		}
	}
	return unplaced
}

// Unlisted counts the addresses of other nodes' files that have no working interface here, or are unannounced.
func (p *Resolver) Unlisted(group string, unannounced map[netip.Addr]string) (count int) {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	g := p.resolved[group]
	for _, at := range g.unlisted {
		runs := slices.ContainsFunc(g.links, func(l vip.Link) bool { return l.Name == at.Carrier() && l.Running })
		if at.Err != nil || !runs || unannounced[at.Address.Prefix.Addr()] != "" {
			count++
		}
	}
	return count
}

// Gated divides the result of Listed into the addresses that the lease silences, and those that it does not.
func (p *Resolver) Gated(group string) (gated []vip.Address, ungated map[netip.Addr]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.resolved[group].gated, p.resolved[group].ungated
}

// Drop forgets a group.
func (p *Resolver) Drop(group string) {
	if p == nil {
		return
	}
	p.listenOn("group "+group, nil, nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	if was, ok := p.resolved[group]; ok {
		p.Virtual.Follow(was.gate, nil, false)
	}
	delete(p.resolved, group)
}

func (p *resolvedGroup) fill(placements []Placement, usual vip.Schedule) {
	p.faults = make(map[string][]string)
	p.addrs, p.of = slices.Grow(p.addrs, len(placements)), slices.Grow(p.of, len(placements))
	garps := make(map[string]state.GARP)
	for _, in := range p.instances {
		garps[in.Name] = in.GARP
	}
	file := p.config.Index()
	unclear := make(map[string][]netip.Addr)
	for _, at := range placements {
		per := usual
		if g := garps[at.Instance]; g != (state.GARP{}) {
			per = ScheduleOf(g, at.Base != "")
		}
		per.Quiet = !slices.ContainsFunc(file.Announcers(at.Instance, at.Address.Prefix.Addr(), at.Given), func(a config.Announcer) bool { return a.Kind == config.AnnounceARP })
		if at.Warning != "" {
			unclear[at.Warning] = append(unclear[at.Warning], at.Address.Prefix.Addr())
		}
		a, err := at.addressOf(per)
		if at.Unlisted && !at.options().NoTrack {
			at.Err = err
			p.unlisted = append(p.unlisted, at)
		}
		switch {
		case err != nil && at.Unlisted && !at.options().NoTrack:
			// An error in another node's file must not stop the addresses of this node's file.
			p.unplaced = append(p.unplaced, at)
		case errors.Is(err, vip.ErrNoLink):
			// This is a fault, but the address reconciler still waits for the interface.
			p.addrs, p.of = append(p.addrs, vip.Address{Prefix: at.Address.Prefix, Link: at.Link, Base: at.Base, OnDemand: at.OnDemand, Schedule: per, Options: at.options()}), append(p.of, at.Instance)
			fallthrough
		case err != nil:
			if !at.options().NoTrack {
				p.faults[at.Instance] = addFault(p.faults[at.Instance], err.Error())
			}
		default:
			p.addrs, p.of = append(p.addrs, a), append(p.of, at.Instance)
			p.on = addNew(p.on, a.Link)
		}
	}
	p.ungated = make(map[netip.Addr]bool)
	for _, ip := range p.config.Delivered(p.instances, config.ByProvider) {
		p.ungated[ip] = true
	}
	p.gated = p.addrs
	if len(p.ungated) > 0 {
		p.gated = slices.DeleteFunc(slices.Clone(p.addrs), func(a vip.Address) bool { return p.ungated[a.Addr()] })
	}
	for _, why := range slices.Sorted(maps.Keys(unclear)) {
		which := unclear[why][0].String()
		if n := len(unclear[why]) - 1; n > 0 {
			which += fmt.Sprintf(" and %d more", n)
		}
		p.warnings = append(p.warnings, which+": "+why)
	}
}

// listenOn watches the interfaces of the addresses for traffic. Nothing is sent from a virtual MAC
// interface, because that would draw the MAC address away from the master.
func (p *Resolver) listenOn(who string, addrs []vip.Address, vmacs map[string]string) {
	ask := make(map[string]netip.Addr)
	for _, a := range addrs {
		listen(ask, a)
	}
	for _, link := range vmacs {
		if _, ok := ask[link]; ok {
			ask[link] = netip.Addr{}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Hearing == nil || maps.Equal(p.asked[who], ask) {
		return
	}
	if p.asked == nil {
		p.asked = make(map[string]map[string]netip.Addr)
	}
	p.asked[who] = ask
	all := make(map[string]netip.Addr)
	for _, each := range p.asked {
		maps.Copy(all, each)
	}
	p.Hearing.Follow(all)
}

// Drift is how the file differs from the cluster.
type Drift struct {
	instances             []state.Instance
	config                *config.Config
	configured, heartbeat time.Duration
	known                 bool
	result                []string
}

// Lines lists how a file and its heartbeat timeout differ from the cluster, one per line.
func (d *Drift) Lines(s *state.State, c *config.Config, heartbeat time.Duration) []string {
	if d.known && d.config == c && Same(d.instances, s.Instances) && d.configured == s.Heartbeat.Configured && d.heartbeat == heartbeat {
		return d.result
	}
	*d = Drift{instances: s.Instances, config: c, configured: s.Heartbeat.Configured, heartbeat: heartbeat, known: true}
	if file := InstancesIn(c, s.Instances); len(file) > 0 {
		d.result = Difference(s.Instances, file, s.Heartbeat.Configured, heartbeat)
	}
	return d.result
}

// ResolveVRRPOnly resolves the addresses of an instance with "vrrp only". vmacs are the
// interfaces with a virtual MAC, by instance.
func (p *Resolver) ResolveVRRPOnly(in state.Instance, vmacs map[string]string) (addrs []vip.Address, faults []string) {
	for _, at := range Resolve([]state.Instance{in}, p.File(), p.Links.Current(), &p.plainSites) {
		if link, ok := vmacs[at.Instance]; ok && at.Address.Dev == "" {
			at.Base, at.Link, at.Err = at.Link, link, nil
		}
		per := ScheduleOf(in.GARP, at.Base != "")
		a, err := at.addressOf(per)
		if err != nil {
			if !at.options().NoTrack {
				faults = append(faults, err.Error())
			}
			if errors.Is(err, vip.ErrNoLink) {
				addrs = append(addrs, vip.Address{Prefix: at.Address.Prefix, Link: at.Link, Schedule: per, Options: at.options()})
			}
			continue
		}
		addrs = append(addrs, a)
	}
	p.listenOn("instance "+in.Name, addrs, vmacs)
	return addrs, faults
}

// Resolve resolves the cluster's addresses on this node.
func (p *Resolver) Resolve(instances []state.Instance) []Placement {
	return Resolve(instances, p.File(), p.Links.Current(), &p.sites)
}

// Warnings describes the addresses that stay on their interface although resolution is now
// ambiguous.
func (p *Resolver) Warnings() []string {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, group := range slices.Sorted(maps.Keys(p.resolved)) {
		for _, w := range p.resolved[group].warnings {
			all = addNew(all, w)
		}
	}
	return all
}

// Hardware returns this node's hardware addresses. macs has all of them, client-side interfaces
// first. clientMACs has only those of the client-side interfaces.
func (p *Resolver) Hardware() (macs, clientMACs []string) {
	if p == nil {
		return nil, nil
	}
	p.mu.Lock()
	var on []string
	for _, group := range slices.Sorted(maps.Keys(p.resolved)) {
		for _, link := range p.resolved[group].on {
			on = addNew(on, link)
		}
	}
	p.mu.Unlock()
	known := p.Links.known()
	return macsOf(on, known), clientMACsOf(on, known)
}

// ResolveWithVMACs resolves the cluster's addresses on this node, those of a virtual router with a
// virtual MAC on its interface.
func (p *Resolver) ResolveWithVMACs(instances []state.Instance) []Placement {
	out := p.Resolve(instances)
	vmacs, made := p.VMACs(), p.Virtual.Made()
	for i, at := range out {
		if link, ok := vmacs[at.Instance]; ok && at.Address.Dev == "" {
			out[i].Base, out[i].Link, out[i].Warning, out[i].Err = at.Link, link, "", nil
		}
		p.onVirtual(&out[i], made)
	}
	return out
}

// maxFaults limits a list of faults. One missing interface can be a fault of thousands of addresses.
const maxFaults = 32

// addFault is addNew for a list of at most maxFaults.
func addFault(list []string, text string) []string {
	if len(list) >= maxFaults {
		return list
	}
	return addNew(list, text)
}

// addNew appends a text unless it is empty or already in the list.
func addNew(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}
