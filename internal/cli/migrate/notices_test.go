package migrate

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/keepalived"
	"github.com/raftvip/raftvip/internal/testutil"
)

const hookOnly = "vrrp_instance H {\ninterface lo\nvirtual_router_id 9\nnotify_master /bin/true\n}\n"

func TestEachNoticeHasTheLineThatPreventsIt(t *testing.T) {
	const ipv6 = "2001:db8::10/64"
	for _, c := range []struct{ file, loss, line string }{
		{hookOnly, "would not fail over", "tiebreak ssh://USER@HOST/DIR"},
		{instance, "a pause of the owner of 300ms now moves the addresses", "heartbeat_timeout 3s"},
		{instance + hookOnly, "promotes the standby", "heartbeat_timeout 3s"},
		{strings.Replace(instance, vip.String(), ipv6, 1), "keepalived.conf:4: 2001:db8::10 will be deprecated", ipv6 + " preferred_lft forever"},
	} {
		onBackup(t, c.loss, c.file, func(t *testing.T, h *fakeHost) {
			h.addresses = []netip.Addr{netip.MustParseAddr("2001:db8::2")}
			testutil.Must(t, h.run(Options{DryRun: true}))
			wantText(t, h.talk.String(), c.loss, `"`+c.line+`"`)

			if strings.HasPrefix(c.line, ipv6) {
				h.write(oldFile, strings.Replace(c.file, ipv6, c.line, 1))
			} else {
				h.write(configfile.DefaultConfigPath, "raft {\n"+c.line+"\n}\n")
			}
			testutil.Must(t, h.run(Options{}))
			if said := h.talk.String(); strings.Contains(said, c.loss) || strings.Contains(said, strings.Fields(c.line)[0]) {
				t.Errorf("with that line, migrate says:\n%s", said)
			}
		})
	}
}

func TestLossOfFailoverNeedsConsent(t *testing.T) {
	for name, c := range map[string]struct {
		file  string
		cloud machine.Platform
	}{
		"no address":          {file: hookOnly},
		"lan in the file":     {file: hookOnly + "raft {\ntiebreak lan\n}\n"},
		"a group without one": {file: instance + hookOnly + "raft {\nownership separate\n}\n"},
		"a cloud":             {file: instance, cloud: machine.GoogleCloud},
	} {
		onBackup(t, name, c.file, func(t *testing.T, h *fakeHost) {
			h.cloud = c.cloud
			for _, o := range []Options{{}, joining} {
				wantError(t, h.run(o), "would not fail over", "tiebreak ssh://", "--force")
				h.wantSteps()
				h.wantFiles()
			}
			testutil.Must(t, h.run(Options{Force: true}))
			if !h.invited().Force {
				t.Errorf("the next machine would refuse the printed line:\n%s", &h.out)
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
			if said := h.talk.String(); strings.Contains(said, "no SNMP agent") != c.snmp || strings.Contains(said, "two daemons at once") != c.majority {
				t.Errorf("migrate says:\n%s", said)
			}
		})
	}
}
