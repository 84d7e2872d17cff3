package config

import (
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// defaults are the settings of global_defs that instances and sync groups start with.
type defaults struct {
	// vrrp has a negative LowerPrio.Repeat or Delay where the instance's GARP gives the value.
	vrrp           VRRP
	group4, group6 netip.Addr
	// mailAll and mailVRRP are smtp_alert and smtp_alert_vrrp, which counts first if it is written.
	mailAll, mailVRRP    bool
	priorities           bool
	notifyFIFO, vrrpFIFO FIFO
}

func newDefaults() *defaults {
	return &defaults{
		vrrp:   VRRP{TTL: 255, DownTimerAdverts: 3, LowerPrio: LowerPrio{Repeat: -1, Delay: -1}},
		group4: vrrpGroup4, group6: vrrpGroup6,
		notifyFIFO: FIFO{Keyword: "notify_fifo"}, vrrpFIFO: FIFO{Keyword: "vrrp_notify_fifo"},
	}
}

func (l *loader) globalDefs(n *syntax.Node) {
	l.noMore(n, 0)
	var vrrp keywords // without VRRP, each of them is reported as having no effect
	if l.speaksVRRP {
		vrrp = l.defaults.vrrpKeywords()
	}
	l.block = "global_defs"
	l.statements(ctxGlobal, n.Block, globalKeywords(l.cfg, l.defaults, vrrp))
	l.defaults.vrrp.StartupDelay, l.defaults.vrrp.DelayAfterBoot = l.cfg.Global.StartupDelay, l.cfg.Global.DelayAfterBoot
}

func (c *Config) showGlobalDefs(s *shower) {
	var vrrp keywords
	if i := slices.IndexFunc(c.Instances, func(in *Instance) bool { return in.VRRP != nil }); i >= 0 {
		vrrp = (&defaults{vrrp: *c.Instances[i].VRRP}).vrrpKeywords()
	}
	s.within("global_defs", globalKeywords(c, newDefaults(), vrrp))
}

func globalKeywords(c *Config, d *defaults, vrrp keywords) keywords {
	g := &c.Global
	dynamic := bareFlag("dynamic_interfaces", &g.DynamicInterfaces)
	dynamic.read = func(l *loader, n *syntax.Node) {
		if args := n.Args(); len(args) == 0 || args[0].Text != "allow_if_changes" {
			l.noValue(n)
		}
		g.DynamicInterfaces = true
	}
	return slices.Concat(cosmetic(word("router_id", &g.RouterID, "a name for this node")), keywords{
		userAndGroup("script_user", &g.ScriptUser, &g.ScriptGroup),
		bareFlag("enable_script_security", &g.EnableScriptSecurity),
		interfaceWord("default_interface", &g.DefaultInterface, "an interface name").hidden(),
		dynamic,
		number("vrrp_version", &g.VRRPVersion, 2, 3),
		number("json_version", &g.JSONVersion, 1, 2),
		scalar("vmac_prefix", &g.VMACPrefix, (*loader).vmacPrefix, verbatim),
		scalar("vmac_addr_prefix", &g.VMACAddrPrefix, (*loader).vmacPrefix, verbatim),
		seconds("vrrp_garp_interval", &g.GARP.Interval, "0", "4294"),
		seconds("vrrp_gna_interval", &g.GARP.GNAInterval, "0", "4294"),
		{name: "vrrp_min_garp", read: func(l *loader, n *syntax.Node) {
			if v, ok := l.flag(n); ok && v {
				g.GARP.MasterRepeat, g.GARP.MasterDelay = 1, 0
			}
		}},
	}, g.GARP.keywords("vrrp_"), vrrp, g.delayKeywords(vrrp != nil), cosmetic(slices.Concat(keywords{
		flag("smtp_alert", &d.mailAll).hidden(),
		flag("smtp_alert_vrrp", &d.mailVRRP).hidden(),
		flag("vrrp_notify_priority_changes", &d.priorities).hidden(),
	}, c.Mail.keywords(), fifoKeywords(c, d), c.Startup.keywords("startup_script"), c.Shutdown.keywords("shutdown_script"))...))
}

// delayKeywords are tolerant in a file without VRRP, in which earlier releases ignored them.
func (g *Global) delayKeywords(speaksVRRP bool) keywords {
	startup := seconds("vrrp_startup_delay", &g.StartupDelay, "0", "4294")
	if !speaksVRRP {
		startup = startup.tolerant()
	}
	return keywords{
		startup.shownIf(speaksVRRP || g.StartupDelay > 0),
		seconds("vrrp_delay_after_boot", &g.DelayAfterBoot, "0", "4294").tolerant().shownIf(speaksVRRP || g.DelayAfterBoot > 0),
	}
}

// keywords are those of an instance, or with the prefix vrrp_ those of global_defs.
func (g *GARP) keywords(prefix string) keywords {
	extra := keyword{name: prefix + "garp_extra_if", read: g.readExtra, text: func() string {
		return joinWords(wordIf(g.ExtraAll, "all"), formatSeconds(g.Extra))
	}}
	return cosmetic(
		seconds(prefix+"garp_master_delay", &g.MasterDelay, "0", "4294").inherits("vrrp_garp_master_delay"),
		scalar(prefix+"garp_master_repeat", &g.MasterRepeat, (*loader).repeats, strconv.Itoa).inherits("vrrp_garp_master_repeat"),
		seconds(prefix+"garp_master_refresh", &g.MasterRefresh, "0", "4294967295").inherits("vrrp_garp_master_refresh"),
		scalar(prefix+"garp_master_refresh_repeat", &g.MasterRefreshRepeat, (*loader).repeats, strconv.Itoa).inherits("vrrp_garp_master_refresh_repeat"),
		extra.inherits("vrrp_garp_extra_if").shownIf(g.Extra > 0),
		extra.alias(prefix+"vmac_garp_intvl"),
	)
}

// repeats reads the number of announcements in a burst.
func (l *loader) repeats(n *syntax.Node) (int, bool) {
	v, ok := l.integer(n, 0, 10000)
	if ok && v == 0 {
		l.notef(n.Pos, "%s 0: taken as 1, as in keepalived", n.Keyword())
	}
	return max(v, 1), ok
}

// readExtra reads [all] SECONDS.
func (g *GARP) readExtra(l *loader, n *syntax.Node) {
	words, d := n.Args(), time.Duration(0)
	all := len(words) > 0 && words[0].Text == "all"
	if all {
		words = words[1:]
	}
	l.noMore(n, len(n.Args())-len(words)+1)
	if len(words) == 0 {
		l.errorf(n.Pos, "%s: missing value; must be [all] and a number between 0 and 86400 (seconds)", n.Keyword())
	} else if l.secondsWord(n.Pos, n.Keyword(), words[0].Text, "0", "86400", &d) {
		g.Extra, g.ExtraAll = d, all && d > 0
	}
}
