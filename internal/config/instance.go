package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// defaultScriptInterval is keepalived's (keepalived.conf(5), vrrp_script).
const defaultScriptInterval = time.Second

// instanceBlock is an instance with what is needed until all blocks are read.
type instanceBlock struct {
	*Instance
	end          Pos        // of the block
	vrrp         *vrrpBlock // nil: off
	noPreemptPos Pos
	noAddresses  bool
	vmacAddr     bool // use_vmac_addr
	tracked      trackLines
}

func (l *loader) vrrpInstance(n *syntax.Node) {
	name, ok := l.name(n)
	if !ok {
		return
	}
	if first, ok := l.instanceNames[name]; ok {
		l.errorf(n.Pos, "vrrp_instance %s: defined before, at %s; names must be unique", shorten(name), first)
		return
	}
	l.instanceNames[name] = n.Pos

	in := &instanceBlock{end: n.End, Instance: &Instance{Pos: n.Pos, Name: name, Priority: 100, AdvertInt: time.Second, OnAnnounceFailure: FailureTransfer, GARP: l.cfg.Global.GARP}, tracked: trackLines{}}
	l.startHooks(in.Pos, &in.Hooks)
	if mode, pos := l.vrrpMode(n.Block); mode != "" {
		in.vrrp = &vrrpBlock{VRRP: l.defaults.vrrp}
		in.vrrp.Pos, in.vrrp.Mode = cmp.Or(pos, n.Pos), mode
	}
	l.block = "vrrp_instance " + name
	l.statements(ctxInstance, n.Block, in.keywords())
	// virtual_ipaddress first, whatever the order in the file.
	in.Addresses = append(withExcluded(in.Addresses, false), withExcluded(in.Addresses, true)...)
	l.instances = append(l.instances, in)
	l.cfg.Instances = append(l.cfg.Instances, in.Instance)
}

// pos returns where an instance has a keyword, or the zero Pos.
func (l *loader) pos(in *instanceBlock, keyword string) Pos {
	return l.cfg.Written["vrrp_instance "+in.Name+"/"+keyword]
}

func shownInstance(in *Instance) (string, keywords) {
	block := instanceBlock{Instance: in}
	if in.VRRP != nil {
		block.vrrp = &vrrpBlock{VRRP: *in.VRRP}
	}
	return in.Name, block.keywords()
}

func (in *instanceBlock) keywords() keywords {
	mode, vrrp := VRRPMode("off"), keywords(nil)
	if in.vrrp != nil {
		mode, vrrp = in.vrrp.Mode, in.vrrp.keywords()
	}
	return slices.Concat(keywords{
		enum("vrrp", &mode, "off", VRRPHybrid, VRRPOnly), // only checked here: vrrpMode has found the value
		{name: "state", many: true, read: in.readState, text: func() string { return in.InitialState }},
		interfaceWord("interface", &in.Interface, "an interface name").inherits("default_interface"),
		number("virtual_router_id", &in.VirtualRouterID, 1, 255),
		number("priority", &in.Priority, 1, 255),
		scalar("advert_int", &in.AdvertInt, in.advertInt, formatSeconds),
		bareFlag("nopreempt", &in.NoPreempt).at(&in.noPreemptPos),
		opposite("preempt", &in.NoPreempt).at(&in.noPreemptPos),
		seconds("preempt_delay", &in.PreemptDelay, "0", "1000"),
		bareFlag("dont_track_primary", &in.DontTrackPrimary),
		bareFlag("no_accept", &in.NoAccept),
		opposite("accept", &in.NoAccept),
		keyword{name: "use_vmac", read: in.readVMAC, show: func(s *shower) { s.value(joinWords(in.VMAC.Name, in.VMAC.Address.String())) }}.shownIf(in.VMAC != nil),
		bareFlag("use_vmac_addr", &in.vmacAddr),
		bareFlag("no_virtual_ipaddress", &in.noAddresses),
		{name: "promote_secondaries", read: (*loader).noValue}, // always so
		scalar("drain_connections", &in.DrainConnections, in.drainTime, formatSeconds).shownIf(in.DrainWritten),
		scalar("knock_ports", &in.KnockPorts, (*loader).knockPorts, formatPorts),
		flag("tickle_connections", &in.TickleConnections),
		enum("on_announce_failure", &in.OnAnnounceFailure, FailureTransfer, FailureKeep, FailureFault).shownIf(in.NeedsAnnouncers()),
		in.announceKeyword(),
	}, in.GARP.keywords(""), vrrp, keywords{
		addressList("virtual_ipaddress", &in.Addresses, false),
		addressList("virtual_ipaddress_excluded", &in.Addresses, true),
		routeList("virtual_routes", &in.Routes),
		ruleList("virtual_rules", &in.Rules),
	}, in.tracked.keywords(in.Instance), in.Hooks.keywords(true))
}

func (in *instanceBlock) readState(l *loader, n *syntax.Node) {
	v, ok := l.value(n, "MASTER or BACKUP")
	if in.InitialState != "" && ok && v != in.InitialState {
		l.warnf(n.Pos, "state: both MASTER and BACKUP are written; MASTER counts, as in keepalived")
		v = "MASTER"
	}
	if ok && v != "MASTER" && v != "BACKUP" {
		l.warnf(n.Pos, "state %s: taken as BACKUP, as in keepalived; must be MASTER or BACKUP", shorten(v))
		v = "BACKUP"
	}
	in.InitialState = v
}

func (in *instanceBlock) advertInt(l *loader, n *syntax.Node) (time.Duration, bool) {
	before := len(l.diags)
	d, ok := l.seconds(n, "0.01", "255")
	if in.vrrp == nil {
		l.excuse(l.since(before))
	}
	return d, ok
}

// readVMAC reads use_vmac [[name] NAME] [MAC] [netlink_notify_msg] [group ID].
func (in *instanceBlock) readVMAC(l *loader, n *syntax.Node) {
	var plain []string
	words := texts(n.Args())
	for i := 0; i < len(words); i++ {
		takesValue := len(words) > 1 && (words[i] == "name" || words[i] == "group") // alone, either is a name
		switch {
		case takesValue && i+1 == len(words):
			l.errorf(n.Pos, "use_vmac %s: missing value", words[i])
		case takesValue && words[i] == "name":
			i++
			plain = slices.Insert(plain, 0, words[i])
		case takesValue:
			i++
			l.warnf(n.Pos, "use_vmac group: has no effect: raftvip sets no link group, so a firewall rule must name the interface")
		case words[i] == "netlink_notify_msg":
			l.warnf(n.Pos, "use_vmac netlink_notify_msg: has no effect: raftvip forces no netlink message for the parent interface")
		default:
			plain = append(plain, words[i])
		}
	}
	l.noMore(n, 2+len(words)-len(plain))
	in.VMAC = l.useVMAC(n.Pos, plain[:min(len(plain), 2)])
}
