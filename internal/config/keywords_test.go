package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// Every keyword of keepalived that is not supported gives exactly one warning or note
// with its line, with or without values, and with a block if it takes one.
func TestKeywordsWithoutEffect(t *testing.T) {
	blocks := map[string]string{
		"%s":                   rootKeywords,
		"global_defs {\n%s\n}": globalKeywords,
		"vrrp_instance I {\nno_virtual_ipaddress\nvirtual_router_id 1\n%s\n}": instanceKeywords,
		"vrrp_instance I {\nno_virtual_ipaddress\nvirtual_router_id 1\n}\nvrrp_instance J {\nno_virtual_ipaddress\nvirtual_router_id 2\n}\nvrrp_sync_group G {\ngroup { I J }\n%s\n}": syncKeywords,
		"vrrp_script s {\nscript pgrep\n%s\n}\nvrrp_instance I {\nno_virtual_ipaddress\nvirtual_router_id 1\ntrack_script {\ns\n}\n}":                                                 "init_fail",
	}
	for block, keywords := range blocks {
		line := strings.Count(strings.Split(block, "%s")[0], "\n") + 1
		for _, k := range strings.Fields(keywords) {
			for _, form := range []string{k, k + " 10.0.0.1 \"a b\"", k + " x {\n\ta 1\n\tb { c }\n}"} {
				_, diags := config.LoadBytes("x", fmt.Appendf(nil, block, form), machine())
				want := fmt.Sprintf("%s: accepted, has no effect in this version", k)
				if len(diags) != 1 || config.HasErrors(diags) || diags[0].Pos.Line != line || !strings.HasPrefix(diags[0].Message, want) {
					t.Errorf("%q: got %q, want one %s", form, list(diags), want)
				}
			}
		}
	}
}

// TestBFDGivesOneWarning: a file with BFD has it in many places, and one line says what becomes of it.
func TestBFDGivesOneWarning(t *testing.T) {
	text := "bfd_instance b {\nneighbor_ip 10.0.0.2\n}\n"
	for i, name := range []string{"I", "J"} {
		text += fmt.Sprintf("vrrp_instance %s {\nno_virtual_ipaddress\nvirtual_router_id %d\ntrack_bfd {\nb\n}\n}\n", name, i+1)
	}
	_, diags := config.LoadBytes("x", []byte(text+"vrrp_sync_group G {\ngroup { I J }\ntrack_bfd {\nb\n}\n}\n"), machine())
	if len(diags) != 1 || !strings.Contains(diags[0].Message, "no neighbour is watched, and no track_bfd changes a priority or is a fault") {
		t.Errorf("got %q", list(diags))
	}
}

// These keywords fit two reasons, or two suggestions; the text must not depend on chance.
func TestAmbiguousKeywordsGiveAStableText(t *testing.T) {
	text := "global_defs {\nchecker_process_name x\nlvs_netlink_cmd_rcv_bufs 1\nsmtp_alerts\nsmpt_alert\n}"
	_, diags := config.LoadBytes("x", []byte(text), machine())
	first := list(diags)
	for range 50 {
		if _, diags := config.LoadBytes("x", []byte(text), machine()); list(diags) != first {
			t.Fatalf("got\n%s\nand\n%s", first, list(diags))
		}
	}
	if strings.Contains(first, "*") || strings.Contains(first, "smtp_?") {
		t.Error(first)
	}
}

const rootKeywords = `net_namespace net_namespace_ipvs namespace_with_ipsets instance use_pid_dir child_wait_time
	linkbeat_use_polling linkbeat_interfaces garp_group
	bfd_instance virtual_server virtual_server_group real_server real_server_group sorry_server SSL`

const globalKeywords = `use_symlink_paths set_supplementary_groups strict_script_exec vrrp_strict vrrp_skip_check_adv_addr vrrp_check_unicast_src
	vrrp_mcast_group4 vrrp_mcast_group6 vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat
	vrrp_lower_prio_no_advert vrrp_higher_prio_send_advert
	vrrp_down_timer_adverts vrrp_owner_ignore_adverts log_unknown_vrids
	disable_local_igmp vrrp_iptables vrrp_ipsets nftables nftables_priority nftables_counters nftables_ifindex
	v3_checksum_as_v2 fifo_write_vrrp_states_on_reload reload_check_config reload_time_file reload_repeat
	reload_file include_check config_save_dir tmp_config_directory data_use_instance state_dump_file stats_dump_file
	json_dump_file max_auto_priority min_auto_priority_delay vrrp_priority vrrp_no_swap
	vrrp_rt_priority vrrp_cpu_affinity vrrp_rlimit_rttime process_name process_names vrrp_process_name umask random_seed
	vrrp_netlink_cmd_rcv_bufs vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier iproute_usr_dir iproute_etc_dir
	enable_snmp_vrrp enable_traps snmp_socket enable_dbus dbus_service_name
	lvs_sync_daemon checker_priority bfd_priority rs_init_notifies smtp_alert_checker snmp_vs_stats_update_interval
	nftables_ipvs no_checker_emails
	nftables_ipvs_priority nftables_ipvs_start_fwmark checker_process_name lvs_process_name bfd_process_name
	vrrp_netlink_monitor_rcv_bufs_force lvs_netlink_cmd_rcv_bufs_force lvs_netlink_monitor_rcv_bufs
	lvs_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs process_monitor_rcv_bufs_force plugin_dir
	enable_snmp_checker enable_snmp_keepalived enable_snmp_rfc enable_snmp_rfcv2 enable_snmp_rfcv3
	snmp_rs_stats_update_interval dbus_no_interface_name lvs_id lvs_flush lvs_flush_on_stop lvs_flush_onstop
	lvs_notify_fifo lvs_notify_fifo_script lvs_timeouts checker_cpu_affinity checker_log_all_failures checker_no_swap
	checker_rlimit_rtime checker_rlimit_rttime checker_rt_priority bfd_cpu_affinity bfd_no_swap bfd_rlimit_rtime
	bfd_rlimit_rttime bfd_rt_priority`

const syncKeywords = `notify_deleted track_bfd global_tracking`

const instanceKeywords = `authentication auth_hmac unicast_src_ip mcast_src_ip unicast_peer unicast_ttl
	check_unicast_src unicast_fault_no_peer old_unicast_checksum mcast_dst_ip track_src_ip version
	track_bfd garp_lower_prio_delay garp_lower_prio_repeat
	lower_prio_no_advert higher_prio_send_advert down_timer_adverts owner_ignore_adverts timer_expired_backup
	thread_timer_expired strict_mode skip_check_adv_addr v3_checksum_as_v2
	vmac_xmit_base use_ipvlan vrf linkbeat_use_polling kernel_rx_buf_size debug native_ipv6
	lvs_sync_daemon_interface`
