//go:build nightly

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// followOrderingHints does on both machines what migrate has said about a unit that the hook /usr/local/bin/role stops.
func (f *fleet) followOrderingHints(said, unit string) {
	f.t.Helper()
	if edit := regexp.MustCompile(`write "(systemctl \S+) stop"`).FindStringSubmatch(said); edit != nil {
		f.t.Errorf("migrate advises an edit of the hook: %s", edit[0])
		f.runAll("sed -Ei 's/systemctl (stop|restart)/" + edit[1] + ` \1/' /usr/local/bin/role`) // the test follows the advice, to show its harm
	}
	for _, command := range regexp.MustCompile("mkdir -p .*").FindAllString(said, -1) {
		f.runAll(command)
	}
	for _, at := range regexp.MustCompile(`remove `+unit+` from (\S+):(\d+) on each machine, and run: (.*)`).FindAllStringSubmatch(said, -1) {
		f.runAll(fmt.Sprintf("sed -i '%ss/%s//' %s && %s", at[2], unit, at[1], at[3]))
	}
}

// Debian's postgresql.service is only an umbrella: the server runs in a unit that is part of it.
func TestMigrationCaseOfAHookThatStopsPostgreSQL(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const role = "#!/bin/sh\nif [ \"$3\" = MASTER ]; then systemctl start postgresql; else systemctl stop postgresql; fi\n"
	for name, flags := range map[string]string{"pasted": "", "inherited": "--keep-name"} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			f.keepalivedPair(documentedVIP, "script_user root", "nopreempt", "notify /usr/local/bin/role")
			for _, m := range f.machines {
				must(t, m.WriteFile("/usr/local/bin/role", role, 0o755))
				must(t, m.WriteFile("/etc/systemd/system/keepalived.service.d/site.conf", "[Unit]\nAfter=postgresql.service\n", 0o644))
			}
			f.runAll(`systemctl unmask postgresql postgresql@ && systemctl disable --now postgresql && cd /etc/postgresql/*/main && echo auto >start.conf &&
				printf "listen_addresses = '*'\nssl = off\nfsync = off\n" >>postgresql.conf && echo 'host all all all trust' >pg_hba.conf && systemctl daemon-reload`)
			f.startKeepalived(documentedVIP)
			write := func(host string) error {
				_, err := f.lab.Client(0).Exec(f.ctx, "psql", "host="+host+" user=postgres connect_timeout=2", "-c", "create table if not exists t (n int); insert into t values (1)")
				return err
			}
			f.eventually("a write under keepalived", func() error { return write(documentedVIP.String()) })
			f.followOrderingHints(f.migrateBoth(flags), "postgresql.service")
			for _, pair := range [][2]*netlab.Machine{{lb1, lb2}, {lb2, lb1}} {
				old, next := pair[0], pair[1]
				f.waitOwner(documentedVIP, old)
				f.eventually("a write on "+old.Name, func() error { return write(documentedVIP.String()) })
				f.run(old, stopAndStart)
				f.waitOwner(documentedVIP, next)
				f.eventually("a write on "+next.Name, func() error { return write(documentedVIP.String()) })
				f.awaitHealthyPair()
				if write(old.Host.Addr4(netlab.Front).String()) == nil {
					t.Errorf("the standby %s accepts a write beside the owner %s; want only the owner to run a server", old.Name, next.Name)
				}
			}
		})
	}
}

// The replacement comes from the same image, so its keepalived is enabled. The operator has only stopped it.
func TestMigrationCaseOfAnEnabledKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const warning, dropIn = "keepalived.service is stopped but enabled", "/etc/systemd/system/keepalived.service.d/zz-raftvip-migrate.conf"
	f, lb1, lb2 := newPairFleet(t)
	silent := func(m *netlab.Machine, line string) {
		t.Helper()
		if said := f.run(m, "{ "+line+"; } 2>&1 || true"); strings.Contains(said, warning) {
			t.Errorf("%s# %s warns of a harmless keepalived:\n%s", m.Name, line, said)
		}
	}
	f.keepalivedPair(documentedVIP, "")
	f.runAll("systemctl enable keepalived")
	silent(lb1, "raftvip init --vip 192.0.2.99/24 && raftvip reset --yes")
	f.says(lb1, "raftvip init --now --vip 192.0.2.10/24", warning)
	f.waitOwner(documentedVIP, lb1)
	f.says(lb2, f.joinLine(lb1), warning)
	f.awaitHealthyPair()
	f.run(lb1, "echo DAEMON_ARGS=--check >/etc/default/keepalived")
	said := f.says(lb1, "{ raftvip doctor || true; }", warning)
	if got := strings.Count(said, warning); got != 1 {
		t.Errorf("doctor warns of %d machines; want only lb2", got)
	}
	f.run(lb2, advised(t, said, `run: (systemctl disable .*)`)[0])
	silent(lb1, "raftvip doctor")

	f.runAll("systemctl stop raftvip && rm -r /var/lib/raftvip && echo >/etc/default/keepalived")
	f.startKeepalived(documentedVIP)
	if said := f.migrateBoth(""); strings.Contains(said, warning) {
		t.Errorf("migrate warns of the keepalived that it replaces:\n%s", said)
	}
	f.says(lb1, "raftvip token create --replace lb2", dropIn)
	f.run(lb2, "systemctl enable keepalived")
	silent(lb1, "raftvip doctor")
	f.run(lb2, "systemctl stop raftvip && rm "+dropIn+" && systemctl daemon-reload")
	f.says(lb2, "{ raftvip doctor || true; }", warning)
}

func TestMigrationCaseOfAKeepalivedWithoutRoot(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const unprivileged = "[Service]\nUser=nobody\nAmbientCapabilities=CAP_NET_ADMIN CAP_NET_RAW CAP_NET_BIND_SERVICE\nRuntimeDirectory=vrrp\n" +
		"ExecStart=\nExecStart=/usr/sbin/keepalived -nP -p /run/vrrp/main.pid -r /run/vrrp/vrrp.pid\n"
	f, _, _ := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/systemd/system/keepalived.service.d/user.conf", unprivileged, 0o644))
	}
	f.runAll("systemctl daemon-reload")
	f.startKeepalived(documentedVIP)
	for _, m := range f.machines {
		for _, line := range []string{"raftvip migrate", firstInit} {
			f.refuses(m, line, "does not run as root", "By hand")
		}
	}
}
