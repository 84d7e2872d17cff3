package migrate

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

const hookOnly = "vrrp_instance H {\ninterface lo\nvirtual_router_id 9\nnotify_master /bin/true\n}\n"

func TestShorterTimeoutHasTheLineThatPreventsIt(t *testing.T) {
	onBackup(t, "no hook", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{DryRun: true}))
		wantText(t, h.talk.String(), "a pause of the owner of 300ms now moves the addresses, unless migrate finds a master hook on another machine", `"heartbeat_timeout 3s"`)

		h.write(configfile.DefaultConfigPath, "raft {\nheartbeat_timeout 3s\n}\n")
		testutil.Must(t, h.run(Options{}))
		if said := h.talk.String(); strings.Contains(said, "a pause") || strings.Contains(said, "heartbeat_timeout") {
			t.Errorf("with that line, migrate says:\n%s", said)
		}
	})
}

func TestLossOfFailoverNeedsConsent(t *testing.T) {
	onBackupInPlace(t, "lan without an address", hookOnly+"raft {\ntiebreak lan\n}\n", func(t *testing.T, h *fakeHost) {
		for _, o := range []Options{{}, joiningInPlace} {
			wantError(t, h.run(o), "would not fail over", "remove the line", "--force")
			h.wantSteps()
			h.wantFiles()
		}
		testutil.Must(t, h.run(Options{Force: true}))
		if !h.invited().Force {
			t.Errorf("the next machine would refuse the printed line:\n%s", &h.out)
		}
	})
}

func TestRoutedIsAnnouncedAndNeedsNoConsent(t *testing.T) {
	for name, c := range map[string]struct {
		file  string
		cloud machine.Platform
		lan   LAN
	}{
		"no address":    {file: hookOnly},
		"a cloud":       {file: instance, cloud: machine.GoogleCloud},
		"a routed peer": {file: instance, lan: LAN{RoutedPeer: netip.MustParseAddr("198.51.100.1")}},
		"a tunnel":      {file: instance, lan: LAN{NoARP: true}},
	} {
		onBackupInPlace(t, name, c.file, func(t *testing.T, h *fakeHost) {
			h.cloud, h.lan = c.cloud, c.lan
			testutil.Must(t, h.run(Options{DryRun: true}))
			wantText(t, h.talk.String(), "the pair gets tiebreak routed", "two owners", "raftvip tiebreak set ssh://")
			if strings.Contains(h.talk.String(), "300ms") {
				t.Errorf("migrate warns of a timeout that this pair does not get:\n%s", &h.talk)
			}
			testutil.Must(t, h.run(Options{}))
		})
	}
}

func TestGroupWithoutAnAddressBesideOthersKeepsLAN(t *testing.T) {
	onBackup(t, "separate", instance+hookOnly+"raft {\nownership separate\n}\n", func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{DryRun: true}))
		wantText(t, h.talk.String(), "one group would not fail over", "raftvip tiebreak set routed")
	})
}

func TestWhichPairWantsRouted(t *testing.T) {
	withoutLAN, untested := api.Tiebreak{Mode: "owner", Unchosen: true, NoLAN: "the peer is behind a router"}, api.Tiebreak{Mode: "owner", Unchosen: true}
	for name, c := range map[string]struct {
		line  string
		cloud machine.Platform
		got   api.Tiebreak
		want  bool
	}{
		"no LAN":                                {got: withoutLAN, want: true},
		"a LAN":                                 {got: api.Tiebreak{Mode: "lan"}},
		"a LAN, and a group without an address": {got: api.Tiebreak{Mode: "lan", NoLAN: "it has no address"}},
		"the operator has set owner":            {got: api.Tiebreak{Mode: "owner", NoLAN: withoutLAN.NoLAN}},
		"a LAN that needs a repair":             {got: untested},
		"a cloud that ignores ARP":              {cloud: machine.AWS, got: untested, want: true},
		"a cloud whose LAN passes":              {cloud: machine.AWS, got: api.Tiebreak{Mode: "lan"}},
		"the file names a register":             {line: "tiebreak ssh://vote@nas", got: withoutLAN},
		"the file forbids a failover":           {line: "tiebreak owner", got: withoutLAN},
	} {
		onBackup(t, name, instance+"raft {\n"+c.line+"\n}\n", func(t *testing.T, h *fakeHost) {
			h.cloud = c.cloud
			m := h.migration(Options{DryRun: true})
			testutil.Must(t, m.Run(t.Context()))
			if why := m.WantsRouted(c.got); (why != "") != c.want {
				t.Errorf("WantsRouted = %q, want a reason: %v", why, c.want)
			}
		})
	}
}

func TestMasterHookIsAWarningAboutData(t *testing.T) {
	for file, want := range map[string]bool{instance: false, strings.Replace(instance, "lo\n", "lo\nnotify_master /bin/true\n", 1): true} {
		onBackup(t, fmt.Sprint(want), file, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{DryRun: true}))
			if said := h.talk.String(); strings.Contains(said, "writes that clients make") != want || strings.Contains(said, "stop the writers") != want {
				t.Errorf("migrate says:\n%s\nwant the warning: %v", said, want)
			}
		})
	}
}

func TestDryRunNamesSNMPAndTheNeedOfAMajority(t *testing.T) {
	for name, c := range map[string]struct {
		peers                    string
		snmp, keepVRRP, majority bool
	}{
		"a pair that lists itself": {peers: "192.0.2.1\n192.0.2.2"},
		"two peers":                {peers: "192.0.2.1\n192.0.2.3", majority: true},
		"--keep-vrrp":              {peers: "192.0.2.1", keepVRRP: true, majority: true},
		"--snmp":                   {peers: "192.0.2.1", snmp: true},
	} {
		onBackup(t, name, strings.Replace(instance, "lo\n", "lo\nunicast_peer {\n"+c.peers+"\n}\n", 1), func(t *testing.T, h *fakeHost) {
			h.addresses, h.alter = []netip.Addr{netip.MustParseAddr("192.0.2.2")}, func(p *keepalived.Process) { p.SNMP = c.snmp }
			testutil.Must(t, h.run(Options{DryRun: true, KeepVRRP: c.keepVRRP}))
			if said := h.talk.String(); strings.Contains(said, "/usr/share/doc/raftvip") != c.snmp {
				t.Errorf("the dry run says:\n%s\nwant the place of the manual only after a notice that cites a page", said)
			}
			if said := h.talk.String(); strings.Contains(said, "no SNMP agent") != c.snmp || strings.Contains(said, "two daemons at once") != c.majority {
				t.Errorf("migrate says:\n%s", said)
			}
		})
	}
}

func TestKeywordsThatLoseTheirEffectAreNamed(t *testing.T) {
	global := func(line string) string { return "global_defs {\n" + line + "\n}\n" }
	with := func(lines string) string { return strings.Replace(instance, "lo\n", "lo\n"+lines+"\n", 1) }
	const balancer = instance + virtualServer
	for _, c := range []struct{ file, remedy, cured string }{
		{global("lvs_sync_daemon eth0 V") + balancer, `"lvs_sync_daemon eth0 id 7"`, global("lvs_sync_daemon eth0 id 7") + balancer},
		{global("lvs_sync_daemon eth0 port 9 inst V id 3") + balancer, `"lvs_sync_daemon eth0 port 9 id 3"`, global("lvs_sync_daemon eth0") + balancer},
		{global("lvs_sync_daemon eth0 V 4") + balancer, `"lvs_sync_daemon eth0 id 4"`, balancer},
		{with("lvs_sync_daemon_interface eth1") + virtualServer, `"lvs_sync_daemon eth1 id 7"`, balancer},
		{global("lvs_sync_daemon eth0") + instance, "ipvsadm --start-daemon", instance},
		{global("lvs_timeouts tcp 7200") + instance, "ipvsadm --set", global("lvs_timeouts tcp 7200") + balancer},
		{global("vrrp_strict") + instance, `"no_accept"`, global("vrrp_strict") + with("no_accept")},
		{with("mcast_src_ip 192.0.2.2\ntrack_src_ip"), "vrrp_script", with("mcast_src_ip 192.0.2.2")},
		{with("linkbeat_use_polling"), "vrrp_script", instance},
		{strings.Replace(instance, virtualIP.String(), "2001:db8::10/64 label lo:ha", 1), "label", instance},
	} {
		onBackupInPlace(t, c.remedy, c.file, func(t *testing.T, h *fakeHost) {
			h.write(configfile.DefaultConfigPath, "raft {\nheartbeat_timeout 3s\n}\n")
			testutil.Must(t, h.run(Options{DryRun: true}))
			wantText(t, h.talk.String(), "warning:", c.remedy)
			h.write(oldFile, c.cured)
			testutil.Must(t, h.run(Options{DryRun: true}))
			// A virtual_server or no_accept needs a move in any case.
			if said := regexp.MustCompile("warning: the addresses move .*(virtual_server|no_accept).*\n").ReplaceAllString(h.talk.String(), ""); said != "" {
				t.Errorf("after the remedy, migrate says:\n%s", &h.talk)
			}
			h.write(oldFile, c.file)
			testutil.Must(t, h.run(Options{}))
		})
	}
}

func TestCloudLeadsToItsDriver(t *testing.T) {
	onBackup(t, "gcp", instance, func(t *testing.T, h *fakeHost) {
		h.cloud = machine.GoogleCloud
		testutil.Must(t, h.run(Options{DryRun: true}))
		wantText(t, h.talk.String(), "raftvip set --cloud gcp", "docs/cloud/gcp.md")
		testutil.Must(t, h.run(Options{Peer: "there", Token: "TOKEN"}))
		wantText(t, h.out.String(), "raftvip set --cloud gcp")
	})
}

func TestDifferentNamesOfInstancesAreToldFromOtherDifferences(t *testing.T) {
	var next Options
	onBackup(t, "first", instance, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
		next = h.invited()
	})
	renamed := strings.Replace(instance, " V ", " W ", 1)
	for file, refusal := range map[string]string{
		renamed: "under different names",
		strings.Replace(renamed, ".10/", ".11/", 1):  "differ in their instances, addresses",
		instance + "raft {\nownership separate\n}\n": "differ in their instances, addresses",
	} {
		onBackup(t, refusal, file, func(t *testing.T, h *fakeHost) {
			wantError(t, h.run(next), refusal)
			h.wantSteps()
		})
	}
}

func TestPairWithoutFailoverIsAnnouncedBeforeKeepalivedStops(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.1")
	for name, c := range map[string]struct {
		lan        LAN
		line, cure string
	}{
		"a silent gateway": {lan: LAN{SilentGateway: addr}, cure: "raftvip tiebreak set lan gateway none"},
		"a named gateway":  {lan: LAN{SilentGateway: addr}, line: "tiebreak lan gateway 192.0.2.1", cure: "remove the line"},
		"lan on a tunnel":  {lan: LAN{NoARP: true}, line: "tiebreak lan", cure: "remove the line"},
		"owner":            {line: "tiebreak owner", cure: "remove that line"},
		"a register":       {line: "tiebreak ssh://vote@nas", cure: "give it access"},
	} {
		onBackup(t, name, instance+"raft {\n"+c.line+"\n}\n", func(t *testing.T, h *fakeHost) {
			h.lan, h.register = c.lan, errInjected
			testutil.Must(t, h.run(joining))
			before, _, _ := strings.Cut(h.talk.String(), "stopping "+oldUnit)
			wantText(t, before, "not fail over", c.cure)
		})
	}
}

func TestHooksThatTheSwapRunsAreNamed(t *testing.T) {
	const stops = ` "/bin/true stop haproxy"` + "\n"
	for hook, file := range map[string]string{
		"keepalived.conf:3: notify_stop":     strings.Replace(instance, "lo\n", "lo\nnotify_stop"+stops, 1),
		"keepalived.conf:2: notify_stop":     "vrrp_sync_group G {\nnotify_stop" + stops + "group {\nV\n}\n}\n" + instance,
		"keepalived.conf:2: shutdown_script": "global_defs {\nshutdown_script /bin/true\n}\n" + instance,
	} {
		onBackup(t, hook, file, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{}))
			before, after, _ := strings.Cut(h.talk.String(), "stopping "+oldUnit)
			wantText(t, before, hook+" will run", "start that service")
			wantText(t, after, hook+" has run", "start that service")
		})
	}
}

func TestAHIsRefusedWhereKeepalivedUsesIt(t *testing.T) {
	const ah = "authentication {\nauth_type AH\nauth_pass lab\n}\n"
	with := func(lines string) string { return strings.Replace(instance, "lo\n", "lo\n"+lines, 1) }
	onBackup(t, "in use", with(ah), func(t *testing.T, h *fakeHost) {
		wantError(t, h.run(Options{DryRun: true}), "second master")
		wantText(t, h.talk.String(), "both machines would become master")
		for _, o := range []Options{{}, joiningInPlace} {
			wantError(t, h.run(o), "keepalived.conf:4:", "auth_type PASS", "--force")
			h.wantSteps()
			h.wantFiles()
		}
		wantError(t, h.run(Options{Force: true}), "second master", "has auth_type AH")
		h.wantSteps()

		h.serves, h.inPlace = true, true
		if testutil.Must(t, h.run(Options{Force: true})); !h.invited().Force {
			t.Errorf("the next machine would refuse the printed line:\n%s", &h.out)
		}
	})
	for name, file := range map[string]string{
		"version 3":   with(ah + "version 3\n"),
		"IPv6":        strings.Replace(with(ah), virtualIP.String(), "2001:db8::10/64", 1),
		"strict":      with(ah + "strict_mode\n"),
		"no password": with("authentication {\nauth_type AH\n}\n"),
	} {
		onBackup(t, name, file, func(t *testing.T, h *fakeHost) { testutil.Must(t, h.run(Options{})) })
	}
}

func TestServiceThatOnlyKeepalivedStartsIsNamed(t *testing.T) {
	for _, c := range []struct{ tie, fileState, command string }{
		{"Requires", "disabled", "enable app.service"},
		{"BindsTo", "static", "add-wants multi-user.target app.service"},
		{"Requires", "enabled", ""},
		{"PartOf", "disabled", ""},
	} {
		onBackup(t, c.tie+" "+c.fileState, instance, func(t *testing.T, h *fakeHost) {
			h.properties[c.tie], h.properties["UnitFileState"] = "app.service", c.fileState
			wantError(t, h.run(Options{}), "is tied to app.service")
			if _, got, _ := strings.Cut(h.talk.String(), "run: systemctl "); strings.TrimSpace(got) != c.command {
				t.Errorf("migrate says:\n%s", &h.talk)
			}
		})
	}
}
