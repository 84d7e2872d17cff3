//go:build nightly

package e2e

import (
	"regexp"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestMigrationCaseKeepsWhatKeepalivedGave compares the same things under both daemons.
func TestMigrationCaseKeepsWhatKeepalivedGave(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.runAll("sed -i '/^heartbeat_timeout/d' " + ownFile)
	for _, m := range f.machines {
		must(t, m.WriteFile("/root/promote", "#!/bin/sh\nrm -f /root/made; touch /root/made\n", 0o755))
	}
	ipv6 := f.lab.VIP6(100).String()
	f.keepalivedPair(documentedVIP, "script_user root\nvrrp_strict", "notify_master /root/promote", "virtual_ipaddress_excluded {", ipv6+"/64", "}")
	f.startKeepalived(documentedVIP)
	asUnderKeepalived := func(master *netlab.Machine) {
		t.Helper()
		f.prints(master, "stat -c mode=%a /root/made", "mode=600")
		f.prints(master, "ip -6 address show -deprecated", ipv6+"/64")
	}
	asUnderKeepalived(lb1)

	next := joinCommand.FindString(f.says(lb2, "raftvip migrate", "keep keepalived's timeout of 3s"))
	f.refuses(lb1, next, "keepalived drops the packets", "nothing was changed")
	f.runAll("sed -i '/^vrrp_instance/a accept' " + keepalivedFile)
	f.run(lb2, "raftvip reload")
	f.refuses(lb1, next, "(vrrp_strict) until it stops", "--allow-move")
	f.says(lb1, next+" --allow-move", "The migration is complete")
	f.prints(lb1, "raftvip status", "3s (auto: migrate has kept")

	f.run(lb2, "rm -f /root/made && raftvip drain "+lb1.Name)
	asUnderKeepalived(lb2)
	f.run(lb2, "raftvip set --timeout 1500ms")
	f.prints(lb2, "raftvip status --verbose", "1.5s (fixed)")
}

// TestMigrationCaseOfAReplacement joins a new machine without its files, and follows the one remedy.
func TestMigrationCaseOfAReplacement(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "script_user root", "notify_master /bin/true")
	f.startKeepalived(documentedVIP)
	f.migrateBoth("")
	f.run(lb2, "systemctl stop raftvip && rm -r /var/lib/raftvip /etc/raftvip/migrated.conf /etc/systemd/system/keepalived.service.d")
	var printed string
	f.eventually("a token for the replacement", func() (err error) {
		printed, err = lb1.Must(f.ctx, "raftvip token create --replace "+lb2.Name)
		return err
	})
	const remedy = `files that "raftvip token create"`
	f.says(lb2, regexp.MustCompile(joinCommand.String()+".*").FindString(printed), "copy the "+remedy)
	f.prints(lb1, "raftvip status", remedy)

	for _, path := range regexp.MustCompile(`(?m)^    (/\S+)$`).FindAllStringSubmatch(printed, -1) {
		f.run(lb2, "mkdir -p $(dirname "+path[1]+")")
		must(t, lb2.WriteFile(path[1], f.run(lb1, "cat "+path[1]), 0o644))
	}
	f.run(lb2, "sed -i 's/priority 150/priority 100/' "+keepalivedFile+" && raftvip reload")
	f.awaitHealthyPair()
}
