package config

import (
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

func (l *loader) globalDefs(n *syntax.Node) {
	l.noMore(n, 0)
	g := &l.cfg.Global
	known := map[string]statement{
		"router_id": {read: func(n *syntax.Node) {
			if v, ok := l.value(n, "a name for this node"); ok {
				g.RouterID = v
			}
		}},
		"script_user": {read: func(n *syntax.Node) {
			if user, group, ok := l.userAndGroup(n); ok {
				g.ScriptUser, g.ScriptGroup = user, group
			}
		}},
		"enable_script_security": {read: l.setBareFlag(&g.EnableScriptSecurity)},
		"default_interface": {read: func(n *syntax.Node) {
			if v, ok := l.value(n, "an interface name"); ok && l.interfaceName(n.Pos, n.Keyword(), v) {
				g.DefaultInterface = v
				l.defaultInterfaceWritten = true
			}
		}},
		"dynamic_interfaces": {read: func(n *syntax.Node) {
			if args := n.Args(); len(args) > 0 && args[0].Text == "allow_if_changes" {
				g.DynamicInterfaces = true
				return
			}
			l.setBareFlag(&g.DynamicInterfaces)(n)
		}},
		"vrrp_version": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 2, 3); ok {
				g.VRRPVersion = v
			}
		}},
		"json_version": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 2); ok {
				g.JSONVersion = v
			}
		}},
		"vrrp_min_garp": {read: func(n *syntax.Node) {
			if v, ok := l.flag(n); ok && v {
				g.GARP.MasterRepeat, g.GARP.MasterDelay = 1, 0
			}
		}},
		"vmac_prefix":        {read: l.vmacPrefix(&g.VMACPrefix)},
		"vmac_addr_prefix":   {read: l.vmacPrefix(&g.VMACAddrPrefix)},
		"vrrp_garp_interval": {read: l.setSeconds(&g.GARP.Interval, "0", "4294")},
		"vrrp_gna_interval":  {read: l.setSeconds(&g.GARP.GNAInterval, "0", "4294")},
	}
	l.garpStatements(known, "vrrp_", &g.GARP, nil)
	l.mailStatements(known)
	l.fifoStatements(known, "notify_fifo", &l.notifyFIFO)
	l.fifoStatements(known, "vrrp_notify_fifo", &l.vrrpFIFO)
	l.onceStatements(known, "startup_script", &l.cfg.Startup)
	l.onceStatements(known, "shutdown_script", &l.cfg.Shutdown)
	known["vrrp_notify_priority_changes"] = l.choice(&l.priorities)
	l.block = "global_defs"
	l.statements(ctxGlobal, l.splitVRRP(n.Block), known)
}

// garpStatements adds the four garp_master_* keywords. written, if not nil, collects the overrides
// to apply to a copy of the global GARP.
func (l *loader) garpStatements(known map[string]statement, prefix string, to *GARP, written *[]func(*GARP)) {
	set := func(f func(*GARP)) {
		f(to)
		if written != nil {
			*written = append(*written, f)
		}
	}
	seconds := func(high string, store func(*GARP, time.Duration)) statement {
		return statement{read: func(n *syntax.Node) {
			if d, ok := l.seconds(n, "0", high); ok {
				set(func(g *GARP) { store(g, d) })
			}
		}}
	}
	count := func(store func(*GARP, int)) statement {
		return statement{read: func(n *syntax.Node) {
			v, ok := l.integer(n, 0, 10000)
			if !ok {
				return
			}
			if v == 0 {
				l.notef(n.Pos, "%s 0: taken as 1, as in keepalived", n.Keyword())
				v = 1
			}
			set(func(g *GARP) { store(g, v) })
		}}
	}
	extra := statement{read: func(n *syntax.Node) {
		words, d := n.Args(), time.Duration(0)
		all := len(words) > 0 && words[0].Text == "all"
		if all {
			words = words[1:]
		}
		l.noMore(n, len(n.Args())-len(words)+1)
		if len(words) == 0 {
			l.errorf(n.Pos, "%s: missing value; must be [all] and a number between 0 and 86400 (seconds)", n.Keyword())
		} else if l.secondsWord(n.Pos, n.Keyword(), words[0].Text, "0", "86400", &d) {
			set(func(g *GARP) { g.Extra, g.ExtraAll = d, all && d > 0 })
		}
	}}
	known[prefix+"garp_extra_if"], known[prefix+"vmac_garp_intvl"] = extra, extra
	known[prefix+"garp_master_delay"] = seconds("4294", func(g *GARP, d time.Duration) { g.MasterDelay = d })
	known[prefix+"garp_master_refresh"] = seconds("4294967295", func(g *GARP, d time.Duration) { g.MasterRefresh = d })
	known[prefix+"garp_master_repeat"] = count(func(g *GARP, v int) { g.MasterRepeat = v })
	known[prefix+"garp_master_refresh_repeat"] = count(func(g *GARP, v int) { g.MasterRefreshRepeat = v })
}

func (l *loader) setSeconds(to *time.Duration, low, high string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		if d, ok := l.seconds(n, low, high); ok {
			*to = d
		}
	}
}
