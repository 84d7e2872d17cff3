//go:build nightly

package e2e

import (
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const tracksAlive = "track_script {\nalive\n}"

// keepalived ignores a check that is defined below its instance.
func TestMigrationCaseOfADormantCheck(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "", tracksAlive)
	f.runAll(`printf 'vrrp_script alive {\nscript "/usr/bin/pgrep -x proxy"\ninterval 2\n}\n' >>` + keepalivedFile)
	f.startKeepalived(documentedVIP)
	const repair = "cp /bin/sleep /usr/local/bin/proxy && systemd-run proxy infinity"
	f.unnoticed("the migration", documentedVIP, func() {
		f.refuses(lb2, "raftvip migrate --dry-run", "script alive", "keepalived ignores")
		f.refuses(lb2, "raftvip migrate", "script alive", "nothing was changed")
		f.run(lb2, repair)
		next := joinCommand.FindString(f.run(lb2, "raftvip migrate"))
		f.refuses(lb1, next, "script alive", "nothing was changed")
		f.run(lb1, repair)
		f.says(lb1, next, "The migration is complete")
	})
	f.prints(lb1, "raftvip status", "healthy")
}

// The site's Ansible role orders keepalived's unit, and its check fails over by stopping that unit.
func TestMigrationCaseOfACheckThatStopsKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const role = `- hosts: localhost
  gather_facts: false
  tasks:
    - file: {path: /etc/systemd/system/keepalived.service.d, state: directory}
    - copy:
        dest: /etc/systemd/system/keepalived.service.d/override.conf
        content: "[Unit]\nWants=network-online.target\nAfter=network-online.target\n"
    - systemd: {name: keepalived, state: started, enabled: true, daemon_reload: true}
`
	const play = "LC_ALL=C.UTF-8 ansible-playbook /root/role.yml"
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "", tracksAlive)
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/keepalived/alive", "#!/bin/sh\ntest ! -e /run/broken || systemctl stop keepalived\n", 0o755))
		must(t, m.WriteFile("/etc/default/keepalived", "DAEMON_ARGS=--snmp\n", 0o644))
	}
	f.runAll(`sed -i '1i vrrp_script alive {\nscript /etc/keepalived/alive\ninterval 2\nfall 3\n}' ` + keepalivedFile)
	f.startKeepalived(documentedVIP)
	must(t, lb2.WriteFile("/root/role.yml", role, 0o644))
	f.run(lb2, play)

	f.run(lb2, "systemctl start raftvip")
	f.says(lb2, "{ raftvip status || true; }", "raftvip migrate")
	f.says(lb2, "raftvip migrate --dry-run", "SNMP")
	f.refuses(lb2, "raftvip migrate", "systemctl stop keepalived", "--keep-name", "--force")
	f.says(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate --keep-name"))+" --keep-name", "The migration is complete")
	f.says(lb2, play, "failed=0")
	f.waitOwner(documentedVIP, lb1)
	f.unnoticed("the failover", documentedVIP, func() {
		f.run(lb1, "touch /run/broken")
		f.waitOwner(documentedVIP, lb2)
	})
}
