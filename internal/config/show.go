package config

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/mail"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A setting describes how a keyword is shown and which field has its value. A test checks that code
// outside this package reads the field, or that the keyword gives a warning.
type setting[T any] struct {
	keyword, field string
	// text is the value as in a file. A setting that is not there is "", and a flag
	// that is on is its keyword alone.
	text func(T) (value string, there bool)
}

func word[T any](keyword, field string, get func(T) string) setting[T] {
	return setting[T]{keyword, field, func(t T) (string, bool) { s := get(t); return s, s != "" }}
}

func number[T any](keyword, field string, get func(T) int) setting[T] {
	return word(keyword, field, func(t T) string { return strconv.Itoa(get(t)) })
}

func duration[T any](keyword, field string, get func(T) time.Duration) setting[T] {
	return word(keyword, field, func(t T) string { return formatSeconds(get(t)) })
}

func flag[T any](keyword, field string, get func(T) bool) setting[T] {
	return setting[T]{keyword, field, func(t T) (string, bool) { return "", get(t) }}
}

func userGroup(user, group string) string { return strings.TrimSpace(user + " " + group) }

var globalSettings = []setting[*Global]{
	word("router_id", "RouterID", func(g *Global) string { return g.RouterID }),
	word("script_user", "ScriptUser", func(g *Global) string { return userGroup(g.ScriptUser, g.ScriptGroup) }),
	flag("enable_script_security", "EnableScriptSecurity", func(g *Global) bool { return g.EnableScriptSecurity }),
	flag("dynamic_interfaces", "DynamicInterfaces", func(g *Global) bool { return g.DynamicInterfaces }),
	number("vrrp_version", "VRRPVersion", func(g *Global) int { return g.VRRPVersion }),
	number("json_version", "JSONVersion", func(g *Global) int { return g.JSONVersion }),
	word("vmac_prefix", "VMACPrefix", func(g *Global) string { return g.VMACPrefix }),
	word("vmac_addr_prefix", "VMACAddrPrefix", func(g *Global) string { return g.VMACAddrPrefix }),
	duration("vrrp_garp_interval", "Interval", func(g *Global) time.Duration { return g.GARP.Interval }),
	duration("vrrp_gna_interval", "GNAInterval", func(g *Global) time.Duration { return g.GARP.GNAInterval }),
}

func garpSettings(prefix string) []setting[GARP] {
	return []setting[GARP]{
		duration(prefix+"garp_master_delay", "MasterDelay", func(g GARP) time.Duration { return g.MasterDelay }),
		number(prefix+"garp_master_repeat", "MasterRepeat", func(g GARP) int { return g.MasterRepeat }),
		duration(prefix+"garp_master_refresh", "MasterRefresh", func(g GARP) time.Duration { return g.MasterRefresh }),
		number(prefix+"garp_master_refresh_repeat", "MasterRefreshRepeat", func(g GARP) int { return g.MasterRefreshRepeat }),
		{prefix + "garp_extra_if", "Extra", func(g GARP) (string, bool) {
			if g.ExtraAll {
				return "all " + formatSeconds(g.Extra), true
			}
			return formatSeconds(g.Extra), g.Extra > 0
		}},
	}
}

var raftSettings = []setting[*Raft]{
	word("node_id", "NodeID", func(r *Raft) string { return r.NodeID }),
	word("listen", "Listen", func(r *Raft) string { return r.Listen }),
	word("advertise", "Advertise", func(r *Raft) string { return r.Advertise }),
	word("peers", "Peers", func(r *Raft) string { return strings.Join(r.Peers, " ") }),
	word("secret_file", "SecretFile", func(r *Raft) string { return r.SecretFile }),
	word("data_dir", "DataDir", func(r *Raft) string { return r.DataDir }),
	word("socket", "Socket", func(r *Raft) string { return r.Socket }),
	word("socket_group", "SocketGroup", func(r *Raft) string { return r.SocketGroup }),
	flag("socket_read_all", "SocketReadAll", func(r *Raft) bool { return r.SocketReadAll }),
	word("heartbeat_timeout", "HeartbeatTimeout", func(r *Raft) string { return r.HeartbeatTimeout.String() }),
	word("ownership", "Ownership", func(r *Raft) string { return string(r.Ownership) }),
	word("tiebreak", "Tiebreak", func(r *Raft) string { return r.Tiebreak }),
	word("guard", "Guard", func(r *Raft) string { return r.Guard }),
	word("metrics_listen", "MetricsListen", func(r *Raft) string { return r.MetricsListen }),
	word("guard_pin_dir", "GuardPinDir", func(r *Raft) string { return r.GuardPinDir }),
	flag("witness", "Witness", func(r *Raft) bool { return r.Witness }),
	{"remove_dead_after", "RemoveDeadAfter", func(r *Raft) (string, bool) { return r.RemoveDeadAfter.String(), r.RemoveDeadAfter > 0 }},
	word("dscp", "DSCP", func(r *Raft) string { return fmt.Sprint(r.DSCP) }),
	word("hook_timeout", "HookTimeout", func(r *Raft) string { return r.HookTimeout.String() }),
}

var tlsSettings = []setting[TLS]{
	word("ca", "CA", func(t TLS) string { return t.CA }),
	word("cert", "Cert", func(t TLS) string { return t.Cert }),
	word("key", "Key", func(t TLS) string { return t.Key }),
}

var scriptSettings = []setting[*Script]{
	word("script", "Argv", func(s *Script) string { return strconv.Quote(quoteCommand(s.Argv)) }),
	duration("interval", "Interval", func(s *Script) time.Duration { return s.Interval }),
	duration("timeout", "Timeout", func(s *Script) time.Duration { return s.Timeout }),
	word("weight", "Weight", func(s *Script) string { return weightText(s.Weight, s.Reverse) }),
	number("rise", "Rise", func(s *Script) int { return s.Rise }),
	number("fall", "Fall", func(s *Script) int { return s.Fall }),
	word("user", "User", func(s *Script) string { return userGroup(s.User, s.Group) }),
}

var processSettings = []setting[*Process]{
	word("process", "Command", func(p *Process) string {
		words := []string{strconv.Quote(p.Command)}
		for _, w := range p.Params {
			words = append(words, strconv.Quote(w))
		}
		return strings.Join(words, " ")
	}),
	flag("full_command", "FullCommand", func(p *Process) bool { return p.FullCommand }),
	word("param_match", "ParamMatch", func(p *Process) string {
		switch {
		case p.ParamMatch == MatchExact && len(p.Params) == 0:
			return string(MatchPartial)
		case p.ParamMatch == MatchExact:
			return "" // is so without the keyword
		}
		return string(p.ParamMatch)
	}),
	word("weight", "Weight", func(p *Process) string { return weightText(p.Weight, p.Reverse) }),
	word("quorum", "Quorum", func(p *Process) string {
		if p.Quorum == 0 {
			return "" // follows from quorum_max 0
		}
		return strconv.Itoa(p.Quorum)
	}),
	word("quorum_max", "QuorumMax", func(p *Process) string {
		if p.QuorumMax < 0 {
			return ""
		}
		return strconv.Itoa(p.QuorumMax)
	}),
	duration("fork_delay", "ForkDelay", func(p *Process) time.Duration { return p.ForkDelay }),
	duration("terminate_delay", "TerminateDelay", func(p *Process) time.Duration { return p.TerminateDelay }),
}

var fileSettings = []setting[*File]{
	word("file", "Path", func(f *File) string { return strconv.Quote(f.Path) }),
	word("weight", "Weight", func(f *File) string { return weightText(f.Weight, f.Reverse) }),
	{"init_file", "InitValue", func(f *File) (string, bool) {
		if f.Overwrite {
			return strconv.Itoa(f.InitValue) + " overwrite", true
		}
		return strconv.Itoa(f.InitValue), f.Init
	}},
}

var instanceSettings = []setting[*Instance]{
	word("vrrp", "VRRP", func(in *Instance) string {
		if in.VRRP == nil {
			return "off"
		}
		return string(in.VRRP.Mode)
	}),
	word("state", "InitialState", func(in *Instance) string { return in.InitialState }),
	word("interface", "Interface", func(in *Instance) string { return in.Interface }),
	word("virtual_router_id", "VirtualRouterID", func(in *Instance) string {
		if in.VirtualRouterID == 0 {
			return ""
		}
		return strconv.Itoa(in.VirtualRouterID)
	}),
	number("priority", "Priority", func(in *Instance) int { return in.Priority }),
	duration("advert_int", "AdvertInt", func(in *Instance) time.Duration { return in.AdvertInt }),
	flag("nopreempt", "NoPreempt", func(in *Instance) bool { return in.NoPreempt }),
	duration("preempt_delay", "PreemptDelay", func(in *Instance) time.Duration { return in.PreemptDelay }),
	flag("dont_track_primary", "DontTrackPrimary", func(in *Instance) bool { return in.DontTrackPrimary }),
	flag("no_accept", "NoAccept", func(in *Instance) bool { return in.NoAccept }),
	setting[*Instance]{"use_vmac", "VMAC", func(in *Instance) (string, bool) {
		return strings.TrimPrefix(strings.TrimPrefix(in.VMAC.text(), "use_vmac"), " "), in.VMAC != nil
	}},
	setting[*Instance]{"drain_connections", "DrainConnections", func(in *Instance) (string, bool) { return formatSeconds(in.DrainConnections), in.DrainConnections > 0 }},
	flag("tickle_connections", "TickleConnections", func(in *Instance) bool { return in.TickleConnections }),
	setting[*Instance]{"on_announce_failure", "OnAnnounceFailure", func(in *Instance) (string, bool) { return string(in.OnAnnounceFailure), in.NeedsAnnouncers() }},
}

var vrrpSettings = []setting[*VRRP]{
	number("version", "Version", func(v *VRRP) int { return v.Version }),
	word("unicast_src_ip", "Source", func(v *VRRP) string {
		if !v.Source.IsValid() {
			return ""
		}
		return v.Source.String()
	}),
	flag("track_src_ip", "TrackSource", func(v *VRRP) bool { return v.TrackSource }),
	word("mcast_dst_ip", "Group", func(v *VRRP) string {
		if len(v.Peers) > 0 {
			return ""
		}
		return v.Group.String()
	}),
	number("unicast_ttl", "TTL", func(v *VRRP) int { return v.TTL }),
	flag("check_unicast_src", "CheckSource", func(v *VRRP) bool { return v.CheckSource }),
	flag("unicast_fault_no_peer", "NoPeerIsFault", func(v *VRRP) bool { return v.NoPeerIsFault }),
	flag("vmac_xmit_base", "VMACBase", func(v *VRRP) bool { return v.VMACBase }),
	flag("v3_checksum_as_v2", "PlainChecksum", func(v *VRRP) bool { return v.PlainChecksum }),
	flag("skip_check_adv_addr", "SkipCheckAddresses", func(v *VRRP) bool { return v.SkipCheckAddresses }),
	flag("lower_prio_no_advert", "LowerPrioNoAdvert", func(v *VRRP) bool { return v.LowerPrioNoAdvert }),
	flag("higher_prio_send_advert", "HigherPrioSendAdvert", func(v *VRRP) bool { return v.HigherPrioSendAdvert }),
	flag("owner_ignore_adverts", "OwnerIgnoreAdverts", func(v *VRRP) bool { return v.OwnerIgnoreAdverts }),
	number("down_timer_adverts", "DownTimerAdverts", func(v *VRRP) int { return v.DownTimerAdverts }),
	word("vrf", "VRF", func(v *VRRP) string { return v.VRF }),
	duration("garp_lower_prio_delay", "Delay", func(v *VRRP) time.Duration { return v.LowerPrio.Delay }),
	number("garp_lower_prio_repeat", "Repeat", func(v *VRRP) int { return v.LowerPrio.Repeat }),
	flag("strict_mode", "Strict", func(v *VRRP) bool { return v.Strict }),
}

// mailSettings are those of global_defs, raftMailSettings those of the raft block.
var mailSettings = []setting[*Mail]{
	word("notification_email_from", "From", func(m *Mail) string { return mailText(m.From) }),
	word("smtp_server", "Server", func(m *Mail) string {
		host, port, _ := net.SplitHostPort(m.Server) // it was joined here, or is ""
		return strings.TrimSpace(host + " " + port)
	}),
	duration("smtp_connect_timeout", "Timeout", func(m *Mail) time.Duration { return m.Timeout }),
	word("smtp_helo_name", "HELO", func(m *Mail) string { return m.HELO }),
	flag("no_email_faults", "NoFaults", func(m *Mail) bool { return m.NoFaults }),
}

var raftMailSettings = []setting[*Mail]{
	word("smtp_tls", "TLS", func(m *Mail) string { return string(m.TLS) }),
	word("smtp_user", "User", func(m *Mail) string { return m.User }),
	word("smtp_password_file", "PasswordFile", func(m *Mail) string { return m.PasswordFile }),
}

// mailText is a mail address as a word of a file.
func mailText(a mail.Address) string {
	if a.Name == "" {
		return a.Address
	}
	return fmt.Sprintf("\"%s <%s>\"", a.Name, a.Address)
}

// hookSettings are those of instances; a sync group has no others.
var hookSettings = []setting[*Hooks]{
	hookSetting("notify_master", "Master", func(h *Hooks) *Hook { return h.Master }),
	hookSetting("notify_backup", "Backup", func(h *Hooks) *Hook { return h.Backup }),
	hookSetting("notify_fault", "Fault", func(h *Hooks) *Hook { return h.Fault }),
	hookSetting("notify_stop", "Stop", func(h *Hooks) *Hook { return h.Stop }),
	{"notify_deleted", "Deleted", func(h *Hooks) (string, bool) { return h.Deleted.text(), h.TellDeleted }},
	hookSetting("notify_master_rx_lower_pri", "LowerPriority", func(h *Hooks) *Hook { return h.LowerPriority }),
	hookSetting("notify", "Any", func(h *Hooks) *Hook { return h.Any }),
	flag("notify_priority_changes", "Priorities", func(h *Hooks) bool { return h.Priorities }),
	flag("smtp_alert", "Mail", func(h *Hooks) bool { return h.Mail }),
}

func hookSetting[T any](keyword, field string, get func(T) *Hook) setting[T] {
	return word(keyword, field, func(t T) string { return get(t).text() })
}

// text is a hook as it is written after its keyword.
func (h *Hook) text() string {
	if h == nil {
		return ""
	}
	return strings.TrimSpace(strconv.Quote(quoteCommand(h.Argv)) + " " + userGroup(h.User, h.Group))
}

func weightText(weight int, reverse bool) string {
	s := strconv.Itoa(weight)
	if reverse {
		s += " reverse"
	}
	return s
}

// quoteCommand joins a command so that it is split again into the same words.
func quoteCommand(argv []string) string {
	out := make([]string, len(argv))
	for i, a := range argv {
		if a == "" || strings.ContainsAny(a, " \t'\"\\") {
			a = "'" + strings.ReplaceAll(a, "'", `'\''`) + "'"
		}
		out[i] = a
	}
	return strings.Join(out, " ")
}

// Show writes the parsed configuration in the configuration language. Each value is annotated with
// its position or "default". Passwords are omitted.
func Show(w io.Writer, c *Config) error {
	_, err := io.WriteString(w, show(c).text.String())
	return err
}

func show(c *Config) *shower {
	s := &shower{config: c}
	s.open("global_defs")
	showAll(s, globalSettings, &c.Global)
	showAll(s, garpSettings("vrrp_"), c.Global.GARP)
	if i := slices.IndexFunc(c.Instances, func(in *Instance) bool { return in.VRRP != nil }); i >= 0 {
		s.line("vrrp_startup_delay "+formatSeconds(c.Instances[i].VRRP.StartupDelay), s.at("vrrp_startup_delay"))
	}
	s.notifications()
	s.close()
	s.open("raft")
	showAll(s, raftSettings, &c.Raft)
	showAll(s, raftMailSettings, &c.Mail)
	if c.Raft.TLS != (TLS{}) {
		s.within("tls", func() { showAll(s, tlsSettings, c.Raft.TLS) })
	}
	s.register(c.Raft.Register)
	s.close()
	for _, script := range c.Scripts {
		s.open("vrrp_script " + script.Name)
		showAll(s, scriptSettings, script)
		s.close()
	}
	for _, p := range c.Processes {
		s.open("vrrp_track_process " + p.Name)
		showAll(s, processSettings, p)
		s.close()
	}
	for _, f := range c.TrackedFiles {
		s.open("track_file " + f.Name)
		showAll(s, fileSettings, f)
		s.close()
	}
	s.lines("interface_up_down_delays", func(add func(string, Pos)) {
		for _, d := range c.InterfaceDelays {
			add(d.Name+" "+formatSeconds(d.Down)+" "+formatSeconds(d.Up), d.Pos)
		}
	})
	s.announcerBlocks()
	for _, in := range c.Instances {
		s.open("vrrp_instance " + in.Name)
		showAll(s, instanceSettings, in)
		for _, a := range in.Announcers {
			s.line("announce "+a.text(), a.where())
		}
		showAll(s, garpSettings(""), in.GARP)
		if in.VRRP != nil {
			showAll(s, vrrpSettings, in.VRRP)
			s.peers(in.VRRP)
			if in.VRRP.Password != "" {
				s.line("# authentication { auth_type PASS }", s.at("authentication")+"; its password is not shown")
			}
			if h := in.VRRP.HMAC; h != nil {
				s.line(fmt.Sprintf("# auth_hmac { active_key %d ; mode %s }", h.Active, h.Mode), s.at("auth_hmac")+"; its keys are not shown")
			}
		}
		s.addresses(in)
		s.items("virtual", in.Routes, in.Rules)
		s.tracked("track_script", in.TrackScripts)
		s.tracked("track_process", in.TrackProcesses)
		s.tracked("track_file", in.TrackFiles)
		s.tracked("track_interface", in.TrackInterfaces)
		showAll(s, hookSettings, &in.Hooks)
		s.close()
	}
	s.syncGroups()
	s.static()
	return s
}

type shower struct {
	config *Config
	text   strings.Builder
	block  string
	depth  int
	list   string // the keyword of the list that is written, or ""
	shown  []shown
}

// shown is a line with its position.
type shown struct{ block, list, text string }

func (s *shower) open(block string) {
	s.block = block
	fmt.Fprintf(&s.text, "%s {\n", block)
	s.depth++
}

func (s *shower) close() {
	s.depth--
	s.text.WriteString("}\n")
}

// commentColumn is the column at which positions are printed.
const commentColumn = 44

func (s *shower) line(text, where string) {
	if where != "" {
		s.shown = append(s.shown, shown{s.block, s.list, text})
	}
	line := strings.Repeat("    ", s.depth) + text
	if where != "" {
		line = fmt.Sprintf("%-*s # %s", commentColumn, line, where)
	}
	s.text.WriteString(line + "\n")
}

// globalNames are the keywords of global_defs that are not named like the instance's with
// vrrp_ before it.
var globalNames = map[string]string{"mcast_dst_ip": "vrrp_mcast_group4", "v3_checksum_as_v2": "v3_checksum_as_v2", "interface": "default_interface", "strict_mode": "vrrp_strict"}

// at returns the position of a keyword in the block, or of the global_defs keyword that it
// inherits.
func (s *shower) at(keyword string) string {
	keys := []string{s.block + "/" + keyword}
	if strings.HasPrefix(s.block, "vrrp_instance ") {
		keys = append(keys, "global_defs/"+cmp.Or(globalNames[keyword], "vrrp_"+keyword))
	}
	for _, key := range keys {
		if pos, ok := s.config.Written[key]; ok {
			return pos.String()
		}
	}
	return "default"
}

func showAll[T any](s *shower, settings []setting[T], of T) {
	for _, one := range settings {
		if value, there := one.text(of); there {
			s.line(strings.TrimSpace(one.keyword+" "+value), s.at(one.keyword))
		}
	}
}

// lines shows a list in the block, or as one at the top level. One without lines is left out.
func (s *shower) lines(keyword string, lines func(add func(text string, pos Pos))) {
	begun := false
	lines(func(text string, pos Pos) {
		switch {
		case begun:
		case s.depth == 0:
			s.open(keyword)
		default:
			s.line(keyword+" {", "")
			s.list = keyword
			s.depth++
		}
		begun = true
		s.line(text, pos.String())
	})
	if begun {
		s.depth--
		s.list = ""
		s.line("}", "")
	}
}

func (s *shower) addresses(in *Instance) {
	for _, excluded := range []bool{false, true} {
		keyword := map[bool]string{false: "virtual_ipaddress", true: "virtual_ipaddress_excluded"}[excluded]
		s.lines(keyword, func(add func(string, Pos)) {
			for _, a := range in.Addresses {
				if a.Excluded == excluded {
					add(a.text(), a.Pos)
				}
			}
		})
	}
}

func (a Address) text() string {
	text := a.Prefix.String()
	for _, w := range []struct{ keyword, value string }{{"dev", a.Dev}, {"brd", a.Brd}, {"scope", a.Scope}, {"label", a.Label}, {"track_group", a.TrackGroup}} {
		if w.value != "" {
			text += " " + w.keyword + " " + w.value
		}
	}
	text = strings.TrimSpace(text + " " + strings.TrimSpace(a.Options.String()+" "+a.VMAC.text()))
	for _, by := range a.Announcers { // the rest of a line is theirs
		text += " announce " + by.text()
	}
	return text
}

// items shows the routes and rules of an instance, or the static ones.
func (s *shower) items(kind string, routes []Route, rules []Rule) {
	s.lines(kind+"_routes", func(add func(string, Pos)) {
		for _, r := range routes {
			add(r.Text, r.Pos)
		}
	})
	s.lines(kind+"_rules", func(add func(string, Pos)) {
		for _, r := range rules {
			add(r.Text, r.Pos)
		}
	})
}

func (s *shower) static() {
	for _, g := range s.config.TrackGroups {
		s.open("track_group " + g.Name)
		s.line(members(g.Instances), g.Pos.String())
		s.close()
	}
	static := s.config.Static
	s.lines("static_ipaddress", func(add func(string, Pos)) {
		for _, a := range static.Addresses {
			add(a.text(), a.Pos)
		}
	})
	s.items("static", static.Routes, static.Rules)
}

func (s *shower) tracked(keyword string, refs []TrackRef) {
	s.lines(keyword, func(add func(string, Pos)) {
		for _, r := range refs {
			add(r.Name+" weight "+weightText(r.Weight, r.Reverse), r.Pos)
		}
	})
}

func (s *shower) peers(v *VRRP) {
	s.lines("unicast_peer", func(add func(string, Pos)) {
		for _, p := range v.Peers {
			text := p.Addr.String()
			if p.MinTTL >= 0 {
				text += " min_ttl " + strconv.Itoa(p.MinTTL)
			}
			if p.MaxTTL >= 0 {
				text += " max_ttl " + strconv.Itoa(p.MaxTTL)
			}
			add(text, p.Pos)
		}
	})
}

func (s *shower) syncGroups() {
	for _, g := range s.config.SyncGroups {
		s.open("vrrp_sync_group " + g.Name)
		s.line(members(g.Members), s.at("group"))
		if _, written := s.config.Written[s.block+"/sync_group_tracking_weight"]; written {
			s.line("sync_group_tracking_weight", s.at("sync_group_tracking_weight"))
		}
		showAll(s, hookSettings, &g.Hooks)
		s.close()
	}
}

// notifications shows the global settings for mail, FIFOs, startup_script and shutdown_script.
func (s *shower) notifications() {
	c := s.config
	if len(c.Mail.To) > 0 {
		var to []string
		for _, a := range c.Mail.To {
			to = append(to, mailText(a))
		}
		s.line("notification_email { "+strings.Join(to, " ")+" }", s.at("notification_email"))
	}
	showAll(s, mailSettings, &c.Mail)
	for _, f := range c.FIFOs {
		s.line(strings.TrimSpace(f.Keyword+" "+f.Path+" "+userGroup(f.User, f.Group)), s.at(f.Keyword))
		if f.Script != nil {
			s.line(f.Script.Keyword+" "+f.Script.text(), s.at(f.Script.Keyword))
		}
	}
	for _, o := range []Once{c.Startup, c.Shutdown} {
		if o.Hook != nil {
			s.line(o.Keyword+" "+o.text(), s.at(o.Keyword))
			s.line(o.Keyword+"_timeout "+formatSeconds(o.Timeout), s.at(o.Keyword+"_timeout"))
		}
	}
}

// members is the line with the instances of a group.
func members(names []string) string {
	return strings.Join(slices.Concat([]string{"group {"}, names, []string{"}"}), " ")
}
