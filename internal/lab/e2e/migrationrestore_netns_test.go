//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestMigrationCaseOfARestore loses both machines of a migrated pair, and follows docs/recovery.md on two new ones.
// 1.1.0 makes the backup.
func TestMigrationCaseOfARestore(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	older := get[string](t)(release110())
	all := newFleet(t, 4)
	must(t, all.lab.RouteVia(all.ctx, all.lab.Client(0)))
	old, fresh := *all, *all
	old.machines, fresh.machines = all.machines[:2], all.machines[2:]
	old.installPatient()
	fresh.install() // a machine with settings of its own gets no configuration
	lb1, lb3, lb4 := old.machines[0], fresh.machines[0], fresh.machines[1]

	const check, hook = "/etc/keepalived/check.sh", "/etc/keepalived/hook.sh"
	giveScripts := func(m *netlab.Machine) {
		must(t, m.WriteFile(check, "#!/bin/sh\ntest ! -e /run/broken\n", 0o755))
		must(t, m.WriteFile(hook, "#!/bin/sh\necho $3 >/run/state\n", 0o755))
	}
	old.runAll("systemctl stop raftvip && rm /usr/sbin/raftvip") // a file that runs cannot be written
	old.distribute(older, "/usr/sbin/raftvip")
	for i, m := range old.machines {
		giveScripts(m)
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", VIPs: []netip.Addr{documentedVIP}, More: []string{"track_script {", "alive", "}", "notify " + hook}}
		must(t, m.WriteFile("/etc/keepalived/conf.d/web.conf", in.Conf(), 0o644))
		must(t, m.WriteFile(keepalivedFile, fmt.Sprintf("global_defs {\nscript_user root\n}\nvrrp_script alive {\nscript %s\n}\ninclude /etc/keepalived/conf.d/*.conf\n", check), 0o644))
	}
	old.startKeepalived(documentedVIP)
	old.migrateBoth("")
	old.run(lb1, "raftvip backup --with-secret /root/lb.backup")
	must(t, lb3.Install(lb1.Path("/root/lb.backup"), "/root/lb.backup", 0o600))
	for _, m := range old.machines {
		must(t, m.PowerOff())
	}
	all.judgeP1()

	said := fresh.says(lb3, "raftvip recover --from-backup /root/lb.backup --i-know lb3 --now", "addresses of VI_1 STAY DOWN")
	if !strings.Contains(said, check) || !strings.Contains(said, hook) {
		t.Errorf("recover does not name both %s and %s", check, hook)
	}
	fresh.run(lb3, "test ! -e "+keepalivedFile)
	giveScripts(lb3)
	fresh.run(lb3, advised(t, said, `hint: install or start it.* run: (.*)`)[0])
	fresh.waitOwner(documentedVIP, lb3)
	fresh.prints(lb3, "cat /run/state", "MASTER")

	copied := advised(t, said, `copy (\S+) and (\S+) to each machine`)
	fresh.run(lb3, "tar -cf /root/etc.tar "+strings.Join(copied, " "))
	must(t, lb4.Install(lb3.Path("/root/etc.tar"), "/root/etc.tar", 0o600))
	fresh.run(lb4, "tar -xf /root/etc.tar -C /")
	giveScripts(lb4)
	fresh.run(lb4, fresh.joinLine(lb3))
	fresh.awaitHealthyPair()

	fresh.run(lb3, "touch /run/broken")
	fresh.waitOwner(documentedVIP, lb4)
	fresh.prints(lb4, "cat /run/state", "MASTER")
	fresh.prints(lb3, "cat /run/state", "FAULT")
}

// TestMigrationCaseOfARestoreHalfway restores a backup from the time between the two commands of a migration.
func TestMigrationCaseOfARestoreHalfway(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	f.install()
	lb2, lb3 := f.machines[1], f.machines[2]
	f.machines = f.machines[:2]
	f.keepalivedPair(documentedVIP, "")
	f.startKeepalived(documentedVIP)
	f.run(lb2, "raftvip migrate && raftvip backup /root/lb.backup")
	must(t, lb3.Install(lb2.Path("/root/lb.backup"), "/root/lb.backup", 0o600))
	for _, m := range f.machines {
		must(t, m.PowerOff())
		exec1(t, m.Host, "ip", "link", "set", "eth0", "down") // its namespace still has keepalived's address
	}

	said := f.says(lb3, "raftvip recover --from-backup /root/lb.backup --i-know lb3 --now", "during a migration")
	f.run(lb3, advised(t, said, `no keepalived has them, and run: (.*)`)[0])
	f.waitOwner(documentedVIP, lb3)
}
