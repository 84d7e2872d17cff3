package config

import (
	"cmp"
	"maps"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// defaultScriptInterval is keepalived's (keepalived.conf(5), vrrp_script).
const defaultScriptInterval = time.Second

// instanceBlock is an instance with what is needed until all blocks are read.
type instanceBlock struct {
	*Instance
	end             Pos           // of the block
	garp            []func(*GARP) // the instance's own settings over the global ones
	vrrp            *vrrpBlock    // nil: off
	advertPos       Pos
	interfacePos    Pos
	vridPos         Pos
	priorityWritten bool
	noPreemptPos    Pos
	preemptDelayPos Pos
	noAddresses     bool
	vmacAddr        bool // use_vmac_addr
	tracked         trackLines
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

	in := &instanceBlock{end: n.End, Instance: &Instance{Pos: n.Pos, Name: name, Priority: 100, AdvertInt: time.Second, OnAnnounceFailure: FailureTransfer}, tracked: trackLines{}}
	known := l.instanceStatements(in)
	if mode, pos := l.vrrpMode(n.Block); mode != "" {
		in.vrrp = &vrrpBlock{VRRP: VRRP{Pos: cmp.Or(pos, n.Pos), Mode: mode, TTL: 255}, positions: map[string]Pos{}}
		maps.Copy(known, l.vrrpStatements(in.vrrp))
	}
	l.block = "vrrp_instance " + name
	l.statements(ctxInstance, n.Block, known)
	if len(in.Addresses) > 1 {
		// virtual_ipaddress first, whatever the order in the file.
		var first, excluded []Address
		for _, a := range in.Addresses {
			if a.Excluded {
				excluded = append(excluded, a)
			} else {
				first = append(first, a)
			}
		}
		in.Addresses = append(first, excluded...)
	}
	l.instances = append(l.instances, in)
	l.cfg.Instances = append(l.cfg.Instances, in.Instance)
}

func (l *loader) instanceStatements(in *instanceBlock) map[string]statement {
	known := map[string]statement{
		"interface": {read: func(n *syntax.Node) {
			in.interfacePos = n.Pos
			if v, ok := l.value(n, "an interface name"); ok && l.interfaceName(n.Pos, "interface", v) {
				in.Interface = v
			}
		}},
		"state": {many: true, read: func(n *syntax.Node) {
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
		}},
		"virtual_router_id": {read: func(n *syntax.Node) {
			in.vridPos = n.Pos
			if v, ok := l.integer(n, 1, 255); ok {
				in.VirtualRouterID = v
			}
		}},
		"priority": {read: func(n *syntax.Node) {
			in.priorityWritten = true
			if v, ok := l.integer(n, 1, 255); ok {
				in.Priority = v
			}
		}},
		"advert_int": {read: func(n *syntax.Node) {
			in.advertPos = n.Pos
			before := len(l.diags)
			l.setSeconds(&in.AdvertInt, "0.01", "255")(n)
			if in.vrrp == nil {
				l.excuse(l.since(before))
			}
		}},
		"vrrp": {read: l.readVRRPMode},
		"virtual_ipaddress": {block: true, many: true, read: func(n *syntax.Node) {
			in.Addresses = append(in.Addresses, l.addresses(n, false)...)
		}},
		"virtual_ipaddress_excluded": {block: true, many: true, read: func(n *syntax.Node) {
			in.Addresses = append(in.Addresses, l.addresses(n, true)...)
		}},
		"virtual_routes":       {block: true, many: true, read: l.routes(&in.Routes)},
		"virtual_rules":        {block: true, many: true, read: l.rules(&in.Rules)},
		"promote_secondaries":  {read: l.noValue}, // always so
		"no_virtual_ipaddress": {read: l.setBareFlag(&in.noAddresses)},
		"nopreempt": {read: func(n *syntax.Node) {
			l.noValue(n)
			in.NoPreempt, in.noPreemptPos = true, n.Pos
		}},
		"preempt": {read: func(n *syntax.Node) {
			l.noValue(n)
			in.NoPreempt, in.noPreemptPos = false, n.Pos
		}},
		"preempt_delay": {read: func(n *syntax.Node) {
			in.preemptDelayPos = n.Pos
			l.setSeconds(&in.PreemptDelay, "0", "1000")(n)
		}},
		"dont_track_primary": {read: l.setBareFlag(&in.DontTrackPrimary)},
		"use_vmac": {read: func(n *syntax.Node) {
			l.noMore(n, 2)
			var words []string
			for _, a := range n.Args()[:min(len(n.Args()), 2)] {
				words = append(words, a.Text)
			}
			in.VMAC = l.useVMAC(n.Pos, words)
		}},
		"no_accept": {read: l.setBareFlag(&in.NoAccept)},
		"accept": {read: func(n *syntax.Node) {
			accept := false
			l.setBareFlag(&accept)(n)
			in.NoAccept = in.NoAccept && !accept
		}},
		"use_vmac_addr": {read: l.setBareFlag(&in.vmacAddr)},
	}
	l.trackStatements(known, in.tracked)
	l.garpStatements(known, "", &GARP{}, &in.garp)
	l.instanceHookStatements(known, in.Pos, &in.Hooks)
	l.announceStatements(known, in)
	l.connectionStatements(known, in)
	return known
}
