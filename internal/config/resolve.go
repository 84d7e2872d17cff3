package config

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// resolve runs the checks that need all blocks. Block order does not matter to raftvip, but
// keepalived needs a script above the instances that use it.
func (l *loader) resolve() {
	l.resolveRegister()
	l.joinSyncGroups()
	for _, in := range l.instances {
		if in.Interface == "" && l.cfg.isWritten("global_defs", "default_interface") {
			in.Interface = l.cfg.Global.DefaultInterface
		}
		l.trackForGroup(in)
		vmacName := l.vmacName(in)
		in.dropDev(vmacName)
		in.TrackScripts = l.resolveTracked(trackScript, in.tracked[trackScript])
		in.TrackProcesses = l.resolveTracked(trackProcess, in.tracked[trackProcess])
		in.TrackFiles = l.resolveTracked(trackFile, in.tracked[trackFile])
		for _, line := range in.tracked[trackInterface] {
			if line.Name == in.Interface || line.Name == vmacName {
				l.notef(line.Pos, "track_interface: %s is the instance's own interface; the line is ignored, as in keepalived: the instance is in fault when that interface is down, unless dont_track_primary is set", shorten(line.Name))
				continue
			}
			in.TrackInterfaces = append(in.TrackInterfaces, line.TrackRef)
		}
		l.resolvePreemption(in)
		l.checkInterfaces(in)
		for _, a := range in.Addresses {
			if a.Dev == "" && in.Interface == "" && a.Prefix.Addr().IsLinkLocalUnicast() {
				l.errorf(a.Pos, "virtual address %s: a link-local address needs its interface: dev, or interface of the instance", a.Prefix)
			}
		}
		l.resolveVRRP(in)
		l.resolveVMAC(in)
		l.resolveAnnouncers(in)
		l.checkConnections(in)
		l.resolveServices(in)
		lacksID := in.VirtualRouterID == 0 && l.pos(in, "virtual_router_id") == (Pos{})
		if lacksID && in.vrrp == nil && !in.Attaches() && !l.brokenWithin(in.Pos, in.end) {
			l.notef(in.Pos, "vrrp_instance %s: no virtual_router_id; raftvip does not need it, keepalived and VRRP do (1 to 255)", shorten(in.Name))
		}
	}
	l.resolveItems()
	l.resolveHooks()
	l.resolveSyncGroups()
	l.onlyForVRRP()
	l.checkOwnership()
	l.checkAddresses()
	l.checkVRIDs()
	l.checkDelays()
	l.checkProbes()
	l.unusedAnnouncers()
	l.checkCloudLimits()
	for _, s := range l.cfg.Scripts {
		if l.trackers[trackScript][s.Name].used {
			l.checkScript(s)
			l.suggestService(s)
			l.warnSelfCheck(s)
		} else {
			l.warnf(s.Pos, "vrrp_script %s: not used by any vrrp_instance; it is not run", shorten(s.Name))
		}
	}
	for _, p := range l.cfg.Processes {
		if !l.trackers[trackProcess][p.Name].used {
			l.warnf(p.Pos, "vrrp_track_process %s: not used by any vrrp_instance; it is not watched", shorten(p.Name))
		}
	}
	for _, f := range l.cfg.TrackedFiles {
		if !l.trackers[trackFile][f.Name].used {
			l.warnf(f.Pos, "track_file %s: not used by any vrrp_instance; it is not watched", shorten(f.Name))
		}
	}
}

// maxHeartbeat is the longest heartbeat_timeout.
const maxHeartbeat = 10 * time.Second

// onlyForVRRP adds one note for each of the VRRP settings in instances that do not speak VRRP.
func (l *loader) onlyForVRRP() {
	noted := map[string]bool{}
	once := func(in *instanceBlock, keyword, format string, args ...any) {
		pos, ok := l.cfg.Written["vrrp_instance "+in.Name+"/"+keyword]
		if in.vrrp != nil || !ok || noted[keyword] {
			return
		}
		noted[keyword] = true
		l.notef(pos, format, args...)
	}
	for _, in := range l.instances {
		if in.InitialState == "MASTER" {
			once(in, "state", "state %s: priorities and checks choose the owner, as they do in keepalived after start-up", in.InitialState)
		}
		if l.cfg.KeepsTimeout() {
			continue
		}
		// Master_Down_Interval (RFC 9568, 6.1), of three missed advertisements and a skew.
		down := in.AdvertInt*3 + in.AdvertInt*time.Duration(256-in.Priority)/256
		once(in, "advert_int", "advert_int %s: without VRRP it only delays preemption; a failure is noticed after heartbeat_timeout, which is %s except under tiebreak routed; to match keepalived's delay, write heartbeat_timeout %ss",
			formatSeconds(in.AdvertInt), l.cfg.Raft.HeartbeatTimeout, formatSeconds(min(down.Round(100*time.Millisecond), maxHeartbeat)))
	}
	for _, keyword := range []string{"vrrp_startup_delay", "vrrp_delay_after_boot"} {
		if pos, ok := l.cfg.Written["global_defs/"+keyword]; ok && !l.speaksVRRP {
			l.notef(pos, "%s: without VRRP it delays a takeover only under tiebreak routed", keyword)
		}
	}
	if pos, ok := l.cfg.Written["global_defs/vrrp_version"]; ok && len(l.instances) > 0 && !slices.ContainsFunc(l.instances, func(in *instanceBlock) bool { return in.vrrp != nil }) {
		l.notef(pos, "%s", noEffectMessage("vrrp_version", onlyVRRP))
	}
}

// resolveTracked finds the trackers that the lines of a track_* block name, and gives each
// line the tracker's weight if it has none of its own.
func (l *loader) resolveTracked(block trackBlock, lines []trackLine) (refs []TrackRef) {
	all := l.trackers[block]
	for _, line := range lines {
		t, ok := all[line.Name]
		if !ok {
			hint := ""
			if best := nearest(line.Name, slices.Collect(maps.Keys(all))); best != "" {
				hint = "; did you mean " + best + "?"
				all[best].used = true
			}
			l.errorf(line.Pos, "%s %s: no such %s; must be the name of one%s", block, shorten(line.Name), trackedBlocks[block], hint)
			continue
		}
		t.used = true
		ref := line.TrackRef
		if t.seq > line.seq {
			ref.LateBlock = t.pos
			l.warnf(line.Pos, "%s %s: defined further down, at %s; keepalived would ignore this line", block, shorten(line.Name), t.pos)
		}
		if !line.weight {
			ref.Weight = t.weight
		}
		if !line.reverse && !line.weight {
			ref.Reverse = t.reverse
		}
		refs = append(refs, ref)
	}
	return refs
}

// resolvePreemption applies keepalived's rules for combinations of state,
// priority, nopreempt and preempt_delay.
func (l *loader) resolvePreemption(in *instanceBlock) {
	if in.InitialState == "MASTER" && l.pos(in, "priority") == (Pos{}) && !l.brokenWithin(in.Pos, in.end) {
		l.warnf(in.Pos, "vrrp_instance %s: state MASTER without priority: 255 is used, as in keepalived; write a priority", shorten(in.Name))
		in.Priority = 255
	}
	why := ""
	switch {
	case in.InitialState == "MASTER":
		why = "state MASTER"
	case in.Priority == 255:
		why = "priority 255"
	}
	if in.NoPreempt && why != "" {
		l.warnf(in.noPreemptPos, "nopreempt: ignored with %s, as in keepalived; write state BACKUP on all nodes and a priority below 255", why)
		in.NoPreempt = false
	}
	if in.PreemptDelay > 0 {
		why = ""
		if in.InitialState == "MASTER" {
			why = "state MASTER"
		} else if in.NoPreempt {
			why = "nopreempt"
		}
		if why != "" {
			l.warnf(l.pos(in, "preempt_delay"), "preempt_delay: ignored with %s, as in keepalived", why)
			in.PreemptDelay = 0
		}
	}
	if in.Priority == 255 {
		for _, ref := range append(in.trackers(), in.TrackFiles...) {
			if ref.Weight != 0 {
				l.warnf(ref.Pos, "%s: its weight %d has no effect: priority 255 never changes", shorten(ref.Name), ref.Weight)
			}
		}
	}
}

// checkInterfaces reports interfaces of an instance that the machine does not have.
func (l *loader) checkInterfaces(in *instanceBlock) {
	needed := func(yes bool) func() []string {
		if yes {
			return func() []string { return []string{in.Name} }
		}
		return func() []string { return nil }
	}
	if l.pos(in, "interface") != (Pos{}) {
		l.checkInterface(l.pos(in, "interface"), "interface", in.Interface, needed(true))
	} else {
		l.checkInterface(in.Pos, "default_interface", in.Interface, needed(true))
	}
	for _, a := range in.Addresses {
		l.checkInterface(a.Pos, "dev", a.Dev, needed(!a.Options.NoTrack))
	}
	for _, ref := range in.TrackInterfaces {
		l.checkInterface(ref.Pos, "track_interface", ref.Name, needed(ref.Weight == 0))
	}
}

// checkInterface reports a named interface that does not exist. failed returns the instances that
// the node cannot own without it.
func (l *loader) checkInterface(pos Pos, what, name string, failed func() []string) {
	if name != "" && l.opt.InterfaceExists != nil && !l.cfg.Global.DynamicInterfaces && !l.interfaceExists(name) {
		l.absentf(pos, failed, "%s %s: no such interface; must exist, unless dynamic_interfaces is set in global_defs", what, name)
	}
}

// interfaceExists asks the machine once for each name, because each question lists all interfaces.
func (l *loader) interfaceExists(name string) bool {
	if _, asked := l.interfaces[name]; !asked {
		l.interfaces[name] = l.opt.InterfaceExists(name)
	}
	return l.interfaces[name]
}

// checkAddresses finds addresses that are written twice. In one instance the
// second is dropped, as in keepalived; two instances may have different
// owners, so there it is an error.
func (l *loader) checkAddresses() {
	type key struct {
		addr netip.Addr
		dev  string // the interface of a link-local address, which is unique only on its link
	}
	type use struct {
		in  *instanceBlock
		pos Pos
	}
	uses := map[key]use{}
	type linkLocal struct {
		in   *instanceBlock
		addr Address
	}
	anywhere := map[netip.Addr][]linkLocal{}
	for _, in := range l.instances {
		kept := in.Addresses[:0]
		for _, a := range in.Addresses {
			k := key{addr: a.Prefix.Addr()}
			if k.addr.Is6() && k.addr.IsLinkLocalUnicast() {
				k.dev = cmp.Or(a.Dev, in.Interface)
			}
			first, ok := uses[k]
			switch {
			case !ok:
				uses[k] = use{in, a.Pos}
				kept = append(kept, a)
				if k.dev != "" {
					for _, other := range anywhere[k.addr] {
						if l.refuseTwice(a, in, other.addr, other.in) {
							break
						}
					}
					anywhere[k.addr] = append(anywhere[k.addr], linkLocal{in, a})
				}
			case first.in == in:
				l.warnf(a.Pos, "address %s: already in this vrrp_instance at %s; this line is ignored", k.addr, first.pos)
			default:
				l.errorf(a.Pos, "address %s: also in vrrp_instance %s at %s; must be in one instance only", k.addr, shorten(first.in.Name), first.pos)
			}
		}
		in.Addresses = kept
		l.checkFamilies(in)
	}
}

// refuseTwice refuses a link-local address on two interfaces if the cluster could not distinguish
// the two.
func (l *loader) refuseTwice(a Address, in *instanceBlock, first Address, other *instanceBlock) bool {
	switch {
	case in == other:
		return false
	case in.vrrp != nil || other.vrrp != nil:
		l.errorf(a.Pos, "address %s: also in vrrp_instance %s at %s, on another interface; instances that speak VRRP need distinct addresses", a.Prefix.Addr(), shorten(other.Name), first.Pos)
	case l.cfg.Raft.Ownership == Separate && in.OwnershipGroup() != other.OwnershipGroup() && (a.Dev == "") != (first.Dev == ""):
		l.errorf(a.Pos, "address %s: also in vrrp_instance %s at %s, on another interface; with ownership separate either both lines or neither must name the interface with dev", a.Prefix.Addr(), shorten(other.Name), first.Pos)
	default:
		return false
	}
	return true
}

func (l *loader) checkFamilies(in *instanceBlock) {
	if len(in.Addresses) == 0 && l.brokenWithin(in.Pos, in.end) {
		return
	}
	if in.vrrp != nil && in.VRRP.Version == 3 && !in.noAddresses && !slices.ContainsFunc(in.Addresses, func(a Address) bool { return !a.Excluded }) {
		l.errorf(in.Pos, "vrrp_instance %s: no virtual_ipaddress; VRRP version 3 needs one, or no_virtual_ipaddress if that is intended", shorten(in.Name))
		return
	}
	if in.Attaches() {
		l.checkAttached(in)
		return
	}
	if len(in.Addresses) == 0 && !in.noAddresses && !l.cfg.HasMasterHook(in.Instance) {
		l.warnf(in.Pos, "vrrp_instance %s: no address; write virtual_ipaddress, or no_virtual_ipaddress if that is intended, "+
			"or name the instance %s for the addresses of init --vip", shorten(in.Name), DefaultInstance)
		return
	}
	var first *Address
	for i, a := range in.Addresses {
		if a.Excluded {
			continue
		}
		if first == nil {
			first = &in.Addresses[i]
		} else if a.Prefix.Addr().Is4() != first.Prefix.Addr().Is4() {
			if in.vrrp != nil {
				return // an error already
			}
			l.notef(a.Pos, "virtual_ipaddress: IPv4 and IPv6 in one instance; keepalived would refuse this address outside virtual_ipaddress_excluded")
			return
		}
	}
}

// checkVRIDs reports what keepalived and VRRP refuse: two virtual routers of
// one family with one number on one interface.
func (l *loader) checkVRIDs() {
	type key struct {
		vrid int
		dev  string
		ipv6 bool
	}
	uses := map[key]*instanceBlock{}
	for _, in := range l.instances {
		if in.VirtualRouterID == 0 {
			continue
		}
		k := key{vrid: in.VirtualRouterID, dev: in.Interface}
		if len(in.Addresses) > 0 {
			k.ipv6 = in.Addresses[0].Prefix.Addr().Is6()
		}
		if in.vrrp != nil {
			k.ipv6 = in.VRRP.IPv6
		}
		if first, ok := uses[k]; ok && in.vrrp != nil && first.vrrp != nil {
			if !apart(in.VRRP, first.VRRP) {
				l.errorf(l.pos(in, "virtual_router_id"), "virtual_router_id %d: also used by vrrp_instance %s at %s; must be unique: both speak VRRP on %s", k.vrid, shorten(first.Name), l.pos(first, "virtual_router_id"), k.dev)
			}
		} else if ok && l.sameVMAC(in, first) {
			l.errorf(l.pos(in, "virtual_router_id"), "virtual_router_id %d: also used by vrrp_instance %s at %s; must be unique: with use_vmac both would have one MAC address on %s, and may have different owners", k.vrid, shorten(first.Name), l.pos(first, "virtual_router_id"), k.dev)
		} else if ok {
			l.warnf(l.pos(in, "virtual_router_id"), "virtual_router_id %d: also used by vrrp_instance %s at %s; raftvip accepts this, but keepalived and VRRP refuse it on one interface", k.vrid, shorten(first.Name), l.pos(first, "virtual_router_id"))
		} else {
			uses[k] = in
		}
	}
}

// apart reports whether two virtual routers of one number on one interface cannot
// hear each other's advertisements: both have peers, and none in common.
func apart(a, b *VRRP) bool {
	return len(a.Peers) > 0 && len(b.Peers) > 0 && !slices.ContainsFunc(a.Peers, func(p VRRPPeer) bool {
		return slices.ContainsFunc(b.Peers, func(o VRRPPeer) bool { return o.Addr == p.Addr })
	})
}

// The limits of the cluster's replicated state. A test keeps them equal to those of cluster/state.
const (
	maxInstances = 1024
	maxAddresses = 4096
	maxName      = 255 // bytes, of an instance or an ownership group
)

// checkLimits reports the names, the first instance and the first address that the cluster would refuse.
// Instances with "vrrp only" are not replicated, and do not count.
func (l *loader) checkLimits() {
	var instances, addresses []Pos
	for _, in := range l.cfg.Instances {
		if !in.Shared() {
			continue
		}
		l.checkReplicatedName(in.Pos, "vrrp_instance", in.Name)
		if l.cfg.Raft.Ownership == Separate {
			l.checkReplicatedName(l.syncGroupPos(in.SyncGroup), "vrrp_sync_group", in.SyncGroup)
		}
		instances = append(instances, in.Pos)
		for _, a := range in.Addresses {
			addresses = append(addresses, a.Pos)
		}
	}
	if len(instances) > maxInstances {
		l.errorf(instances[maxInstances], "vrrp_instance: the file has %d instances; must be at most %d in a cluster", len(instances), maxInstances)
	}
	if len(addresses) > maxAddresses {
		l.errorf(addresses[maxAddresses], "virtual address: the file has %d addresses; must be at most %d in a cluster", len(addresses), maxAddresses)
	}
}

func (l *loader) checkReplicatedName(pos Pos, keyword, name string) {
	unprintable := func(r rune) bool { return r == utf8.RuneError || !unicode.IsPrint(r) }
	if len(name) > maxName || strings.ContainsFunc(name, unprintable) {
		l.errorf(pos, "%s %s: the name must be at most %d bytes of printable text in UTF-8", keyword, shorten(name), maxName)
	}
}

// syncGroupPos returns where a sync group is defined, or the zero Pos.
func (l *loader) syncGroupPos(name string) Pos {
	if i := slices.IndexFunc(l.cfg.SyncGroups, func(g *SyncGroup) bool { return g.Name == name }); i >= 0 {
		return l.cfg.SyncGroups[i].Pos
	}
	return Pos{}
}
