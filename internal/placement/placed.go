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

// The owner looks at everything at each turn, and with a thousand addresses that
// would take longer than a takeover. So what follows from the addresses is kept
// until what it was calculated from is replaced.

// Same tells whether two slices are one: nobody changes the elements of those that
// are compared here.
func Same[T any](a, b []T) bool {
	return len(a) == len(b) && unsafe.SliceData(a) == unsafe.SliceData(b)
}

// placed is where a group's addresses belong on this node.
type placed struct {
	places    []Placement
	instances []state.Instance
	config    *config.Config
	links     []vip.Link
	vmacs     map[string]string
	made      map[VirtualMAC]Made
	gate      uint32

	addrs  []vip.Address
	of     []string            // the instance of each
	on     []string            // interfaces that have some
	faults map[string][]string // by instance
	// warnings are about addresses that stay where they were, though it is not clear
	// any more that they belong there.
	warnings []string
	// until is when to look again though nothing has changed; 0 for never.
	until time.Duration
	// part are the addresses without those of the instances that are out.
	part []vip.Address
	out  []string
}

// A Config is what places are made of.
type Config struct {
	Log *slog.Logger
	// File is the node's file as last read.
	File    func() *config.Config
	Links   *Links
	Hearing *vip.Hearing
	// VMACs are the interfaces with a virtual MAC, by instance with vrrp hybrid.
	VMACs func() map[string]string
	// Virtual are the interfaces with a virtual MAC of instances without VRRP.
	Virtual VirtualMACs
	// Unguarded says why this node must not own an address on an interface, or "".
	Unguarded func(link string) string
}

// Places are where addresses belong on this node: those of the cluster, and those of its
// own instances with "vrrp only". Nil places, those of a witness, have none.
type Places struct {
	Config

	mu     sync.Mutex
	placed map[string]placed // by group
	// asked are the links to listen on, by what asks for them: an instance with "vrrp
	// only", or a group.
	asked map[string]map[string]netip.Addr

	// sites are where the cluster's addresses were placed, plainSites those of instances
	// with "vrrp only".
	sites, plainSites Sites
}

// New makes places that know of no address yet.
func New(c Config) *Places { return &Places{Config: c} }

// Addresses places the addresses of a group on this node's interfaces. gate is the number of its
// gate in the guard. faults are why it must not own the group: addresses that have no interface, or
// one that is not guarded, and those of its virtual routers. Where these, and the faults that its
// checks find, are of some instances of the default group only, out says which, and their
// addresses are left out. routers and checks are by instance. What it returns is not to be
// changed.
func (p *Places) Addresses(group string, gate uint32, s *state.State, routers, checks map[string][]string) (addrs []vip.Address, schedule vip.Schedule, faults []string, out policy.Outage) {
	schedule = vip.DefaultSchedule()
	if p == nil {
		return nil, schedule, nil, out
	}
	now := placed{instances: s.Instances, config: p.File(), links: p.Links.Current(), vmacs: p.VMACs(), made: p.Virtual.Made(), gate: gate}
	p.mu.Lock()
	was := p.placed[group]
	p.mu.Unlock()
	if was.config == now.config && Same(was.instances, now.instances) && Same(was.links, now.links) && maps.Equal(was.vmacs, now.vmacs) && maps.Equal(was.made, now.made) && (was.until == 0 || boottime.Now() < was.until) {
		now = was
	} else {
		now.places = p.Place(s.Instances)
		p.Virtual.Follow(gate, virtualOf(now.places, s.Instances, now.config))
		p.forget(group, now.places)
		now.fill(now.places, schedule)
		now.until = p.sites.until()
		for _, w := range now.warnings {
			if !slices.Contains(was.warnings, w) {
				p.Log.Warn("keeping an address on its current interface", "reason", w)
			}
		}
		p.listenOn("group "+group, now.addrs, now.vmacs)
		p.mu.Lock()
		if p.placed == nil {
			p.placed = make(map[string]placed)
		}
		p.placed[group] = now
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
				faults = addNew(faults, text)
			}
		}
	}
	for _, link := range now.on {
		faults = addNew(faults, p.Unguarded(link))
	}
	return addrs, schedule, faults, out
}

// forget has the sites forget what no group has any more; places are those of one group.
func (p *Places) forget(group string, places []Placement) {
	p.mu.Lock()
	all := slices.Clone(places)
	for name, other := range p.placed {
		if name != group {
			all = append(all, other.places...)
		}
	}
	p.mu.Unlock()
	p.sites.forget(all)
}

// Drop forgets a group.
func (p *Places) Drop(group string) {
	if p == nil {
		return
	}
	p.listenOn("group "+group, nil, nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	if was, ok := p.placed[group]; ok {
		p.Virtual.Follow(was.gate, nil)
	}
	delete(p.placed, group)
}

func (p *placed) fill(places []Placement, usual vip.Schedule) {
	p.faults = make(map[string][]string)
	garps := make(map[string]state.GARP)
	for _, in := range p.instances {
		garps[in.Name] = in.GARP
	}
	unclear := make(map[string][]netip.Addr)
	for _, at := range places {
		per := usual
		if g := garps[at.Instance]; g != (state.GARP{}) {
			per = ScheduleOf(g, at.Base != "")
		}
		per.Quiet = !slices.ContainsFunc(p.config.Announcers(at.Instance, at.Address.Prefix.Addr(), at.Given), func(a config.Announcer) bool { return a.Kind == config.AnnounceARP })
		if at.Warning != "" {
			unclear[at.Warning] = append(unclear[at.Warning], at.Address.Prefix.Addr())
		}
		a, err := at.addressOf(per)
		switch {
		case errors.Is(err, vip.ErrNoLink):
			// It is a fault, and the keeper waits for the interface all the same.
			p.addrs, p.of = append(p.addrs, vip.Address{Prefix: at.Address.Prefix, Link: at.Link, Base: at.Base, OnDemand: at.OnDemand, Schedule: per, Options: at.options()}), append(p.of, at.Instance)
			fallthrough
		case err != nil:
			if !at.options().NoTrack {
				p.faults[at.Instance] = addNew(p.faults[at.Instance], err.Error())
			}
		default:
			p.addrs, p.of = append(p.addrs, a), append(p.of, at.Instance)
			p.on = addNew(p.on, a.Link)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(unclear)) {
		which := unclear[why][0].String()
		if n := len(unclear[why]) - 1; n > 0 {
			which += fmt.Sprintf(" and %d more", n)
		}
		p.warnings = append(p.warnings, which+": "+why)
	}
}

// listenOn has the interfaces of the addresses listened on. Nothing is sent from one
// with a virtual MAC: that would take it from its master.
func (p *Places) listenOn(who string, addrs []vip.Address, vmacs map[string]string) {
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

// Lines lists the differences, one per line, of a file and the heartbeat timeout that it
// asks for.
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

// PlaceVRRPOnly resolves the addresses of an instance with "vrrp only". vmacs are the
// interfaces with a virtual MAC, by instance.
func (p *Places) PlaceVRRPOnly(in state.Instance, vmacs map[string]string) (addrs []vip.Address, faults []string) {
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
func (p *Places) Resolve(instances []state.Instance) []Placement {
	return Resolve(instances, p.File(), p.Links.Current(), &p.sites)
}

// Warnings are about addresses that stay where they were, though it is not clear any
// more that they belong there.
func (p *Places) Warnings() []string {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []string
	for _, group := range slices.Sorted(maps.Keys(p.placed)) {
		for _, w := range p.placed[group].warnings {
			all = addNew(all, w)
		}
	}
	return all
}

// Hardware are the hardware addresses of this node (macs), those of the links that the
// cluster's addresses belong on first, and of these links alone (fronts).
func (p *Places) Hardware() (macs, fronts []string) {
	if p == nil {
		return nil, nil
	}
	p.mu.Lock()
	var on []string
	for _, group := range slices.Sorted(maps.Keys(p.placed)) {
		for _, link := range p.placed[group].on {
			on = addNew(on, link)
		}
	}
	p.mu.Unlock()
	known := p.Links.known()
	return macsOf(on, known), frontsOf(on, known)
}

// Place resolves the cluster's addresses on this node, those of a virtual router with a
// virtual MAC on its interface.
func (p *Places) Place(instances []state.Instance) []Placement {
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

// addNew appends a text that is there and not in the list yet.
func addNew(list []string, text string) []string {
	if text == "" || slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}
