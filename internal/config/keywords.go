package config

import (
	"fmt"
	"slices"
	"strings"
)

// A context is a kind of block.
type context string

const (
	ctxRoot     context = "top level"
	ctxGlobal   context = "global_defs"
	ctxInstance context = "vrrp_instance"
	ctxScript   context = "vrrp_script"
	ctxRaft     context = "raft"
	ctxTLS      context = "tls"
	ctxRegister context = "register"
	ctxSync     context = "vrrp_sync_group"
	ctxProcess  context = "vrrp_track_process"
	ctxFile     context = "track_file"
	ctxCloud    context = "cloud"
	ctxBGP      context = "bgp"
	ctxNeighbor context = "neighbor"
	ctxBFD      context = "bfd"
	ctxProbe    context = "probe"

	// ctxAuthentication and ctxHMAC are blocks of an instance; nothing else is found there.
	ctxAuthentication context = "authentication"
	ctxHMAC           context = "auth_hmac"
)

var contexts = []context{ctxRoot, ctxGlobal, ctxInstance, ctxScript, ctxRaft, ctxTLS, ctxSync, ctxProcess, ctxFile,
	ctxCloud, ctxBGP, ctxNeighbor, ctxBFD, ctxProbe, ctxRegister}

// own reports whether the block exists only in raftvip. An unknown word in such a block is a
// mistake or comes from a newer version.
func (c context) own() bool {
	return slices.Contains([]context{ctxRaft, ctxTLS, ctxCloud, ctxBGP, ctxNeighbor, ctxBFD, ctxProbe, ctxRegister}, c)
}

func (c context) where() string {
	if c == ctxRoot {
		return "no block"
	}
	return "a " + string(c) + " block"
}

func noEffectMessage(keyword, reason string) string {
	s := keyword + ": accepted, has no effect in this version"
	if reason != "" {
		s += "; " + reason
	}
	return s
}

// noEffect looks a keyword up among those that keepalived knows and raftvip
// does not act on. The reason may be empty.
func noEffect(ctx context, keyword string) (reason string, ok bool) {
	reason, ok = noEffectTable[ctx][keyword]
	return reason, ok
}

// inIgnoredFamily reports whether a word begins like a group of settings of which none has an effect.
// Releases have accepted every such word, so a misspelling of one must never prevent loading.
func inIgnoredFamily(ctx context, word string) bool {
	families := []string{"nftables", "vrrp_netlink_", "enable_snmp_", "snmp_", "dbus_", "lvs_", "checker_", "bfd_"}
	return ctx == ctxGlobal && slices.ContainsFunc(families, func(prefix string) bool { return strings.HasPrefix(word, prefix) })
}

// Reasons that several keywords share.
const (
	onlyVRRP      = "used only by VRRP"
	noVRRPGarp    = "a lower-priority VRRP advertisement is never heard without VRRP"
	noFirewall    = "no firewall rule is applied"
	noSNMP        = "there is no SNMP agent"
	noDBus        = "there is no D-Bus interface"
	noLVS         = "raftvip has no LVS part"
	noBFD         = "there is no BFD: no neighbour is watched, and no track_bfd changes a priority or is a fault; use a track_script"
	noTuning      = "raftvip manages its own process"
	noDumps       = "use raftvip status --json"
	alwaysChecked = "a reload is always checked as a whole before anything changes"
	separately    = "protection against two owners is always on"
	linkState     = "link state comes from netlink"
	alwaysSo      = "raftvip always behaves this way"
	firstRun      = "as in keepalived, the first run decides the state"
	ownSockets    = "raftvip manages its own VRRP sockets"
	otherRouters  = "raftvip does not log the advertisements of other virtual routers"
	newChecksum   = "raftvip calculates checksums as current versions of keepalived do"
	lateMaster    = "a master that was delayed steps down only when it hears a better master"
)

// noEffectWithVRRP replaces the reasons of noEffectTable that hold only for a block without VRRP.
var noEffectWithVRRP = table(
	entry(ownSockets, "disable_local_igmp", "vrrp_rx_bufs_policy", "vrrp_rx_bufs_multiplier", "kernel_rx_buf_size"),
	entry(otherRouters, "log_unknown_vrids"),
	entry(newChecksum, "old_unicast_checksum"),
	entry(lateMaster, "timer_expired_backup", "thread_timer_expired"),
)

// noEffectTable has every keyword of keepalived up to 2.4 that is not supported, whatever its build options.
// Each is spelt out, because -t fails for any other word.
var noEffectTable = map[context]map[string]string{
	ctxRoot: table(
		entry("the block is skipped as a whole: "+noLVS,
			"virtual_server", "virtual_server_group", "real_server", "real_server_group", "sorry_server", "SSL"),
		entry(noBFD, "bfd_instance"),
		entry("run the daemon in the namespace instead", "net_namespace"),
		entry(noLVS, "net_namespace_ipvs", "namespace_with_ipsets"),
		entry("give each daemon its own data_dir and socket in the raft block", "instance"),
		entry(noTuning, "use_pid_dir", "child_wait_time"),
		entry(linkState, "linkbeat_use_polling", "linkbeat_interfaces"),
		entry("use vrrp_garp_interval and vrrp_gna_interval", "garp_group"),
	),
	ctxGlobal: table(
		entry(alwaysSo, "use_symlink_paths"),
		entry(alwaysSo, "set_supplementary_groups", "strict_script_exec"),
		entry(noFirewall, "vrrp_strict", "vrrp_iptables", "vrrp_ipsets", "nftables", "nftables_priority", "nftables_counters",
			"nftables_ifindex", "nftables_ipvs", "nftables_ipvs_priority", "nftables_ipvs_start_fwmark"),
		entry(onlyVRRP, "vrrp_skip_check_adv_addr", "vrrp_check_unicast_src", "vrrp_mcast_group4", "vrrp_mcast_group6",
			"vrrp_lower_prio_no_advert", "vrrp_higher_prio_send_advert", "vrrp_down_timer_adverts",
			"vrrp_owner_ignore_adverts", "log_unknown_vrids", "disable_local_igmp", "v3_checksum_as_v2",
			"vrrp_rx_bufs_policy", "vrrp_rx_bufs_multiplier"),
		entry(noVRRPGarp, "vrrp_garp_lower_prio_delay", "vrrp_garp_lower_prio_repeat"),
		entry("FIFOs stay open on a reload, so their readers already have the states", "fifo_write_vrrp_states_on_reload"),
		entry(alwaysChecked, "reload_check_config"),
		entry("reloads are started by raftvip reload or SIGHUP", "reload_time_file", "reload_repeat", "reload_file"),
		entry("an include that cannot be read is always an error", "include_check"),
		entry(noDumps, "config_save_dir", "tmp_config_directory", "data_use_instance", "state_dump_file",
			"stats_dump_file", "json_dump_file", "state_dump_file_location", "stats_dump_file_location",
			"json_dump_file_location"),
		entry(noTuning, "max_auto_priority", "min_auto_priority_delay", "vrrp_priority", "vrrp_no_swap",
			"vrrp_rt_priority", "vrrp_cpu_affinity", "vrrp_rlimit_rttime", "vrrp_rlimit_rtime", "process_name", "process_names",
			"vrrp_process_name", "checker_process_name", "lvs_process_name", "bfd_process_name", "umask", "random_seed",
			"vrrp_netlink_cmd_rcv_bufs", "vrrp_netlink_cmd_rcv_bufs_force", "vrrp_netlink_monitor_rcv_bufs",
			"vrrp_netlink_monitor_rcv_bufs_force", "lvs_netlink_cmd_rcv_bufs", "lvs_netlink_cmd_rcv_bufs_force",
			"lvs_netlink_monitor_rcv_bufs", "lvs_netlink_monitor_rcv_bufs_force", "process_monitor_rcv_bufs",
			"process_monitor_rcv_bufs_force", "plugin_dir",
			"iproute_usr_dir", "iproute_etc_dir"),
		entry(noSNMP, "enable_snmp_vrrp", "enable_snmp_checker", "enable_snmp_keepalived", "enable_snmp_rfc",
			"enable_snmp_rfcv2", "enable_snmp_rfcv3", "enable_traps", "snmp_socket", "snmp_vs_stats_update_interval",
			"snmp_rs_stats_update_interval"),
		entry(noDBus, "enable_dbus", "dbus_service_name", "dbus_no_interface_name"),
		entry(noLVS, "lvs_id", "lvs_flush", "lvs_flush_on_stop", "lvs_flush_onstop", "lvs_notify_fifo",
			"lvs_notify_fifo_script", "lvs_sync_daemon", "lvs_timeouts", "checker_cpu_affinity", "checker_log_all_failures",
			"checker_no_swap", "checker_priority", "checker_rlimit_rtime", "checker_rlimit_rttime", "checker_rt_priority",
			"rs_init_notifies", "smtp_alert_checker", "no_checker_emails"),
		entry("there is no BFD", "bfd_cpu_affinity", "bfd_no_swap", "bfd_priority", "bfd_rlimit_rtime", "bfd_rlimit_rttime",
			"bfd_rt_priority"),
	),
	ctxInstance: table(
		entry(onlyVRRP, "authentication", "auth_hmac", "unicast_src_ip", "mcast_src_ip", "unicast_peer", "unicast_ttl",
			"check_unicast_src", "unicast_fault_no_peer", "old_unicast_checksum", "mcast_dst_ip", "version",
			"lower_prio_no_advert", "higher_prio_send_advert", "down_timer_adverts", "owner_ignore_adverts",
			"skip_check_adv_addr", "v3_checksum_as_v2", "native_ipv6", "kernel_rx_buf_size", "vrf", "vmac_xmit_base"),
		entry(onlyVRRP, "track_src_ip"),
		entry(noBFD, "track_bfd"),
		entry(noVRRPGarp, "garp_lower_prio_delay", "garp_lower_prio_repeat"),
		entry(separately, "timer_expired_backup", "thread_timer_expired"),
		entry(noFirewall, "strict_mode"),
		entry("an ipvlan shares the MAC address of its parent, so the addresses go on the parent", "use_ipvlan"),
		entry(linkState, "linkbeat_use_polling"),
		entry(noTuning, "debug"),
		entry(noLVS, "lvs_sync_daemon_interface", "lvs_sync_daemon"),
	),
	ctxSync: table(
		entry("a group is not deleted, its instances are", "notify_deleted"),
		entry(noBFD, "track_bfd"),
		entry(alwaysSo, "global_tracking"),
	),
	ctxScript: table(
		entry(firstRun, "init_fail"),
	),
}

type keywordsOfReason struct {
	reason   string
	keywords []string
}

func entry(reason string, keywords ...string) keywordsOfReason {
	return keywordsOfReason{reason, keywords}
}

// table joins entries; a keyword in two of them is a mistake in this file.
func table(entries ...keywordsOfReason) map[string]string {
	m := map[string]string{}
	for _, e := range entries {
		for _, k := range e.keywords {
			if _, ok := m[k]; ok {
				panic(fmt.Sprintf("keyword %s is in the table twice", k))
			}
			m[k] = e.reason
		}
	}
	return m
}
