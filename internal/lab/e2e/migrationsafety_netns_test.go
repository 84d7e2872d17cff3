//go:build nightly

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestMigrationCaseOfVariablesInRootsShell(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "", tracksAlive)
	for _, m := range f.machines {
		const check = "#!/bin/sh\n" + `[ "$CLOUD_KEY,$OF_FILE,$OF_UNIT" = ",a b,c d" ]` + "\n"
		must(t, m.WriteFile("/usr/local/bin/alive", check, 0o755))
		must(t, m.WriteFile("/etc/systemd/system/raftvip.service.d/variable.conf", "[Service]\nEnvironment=\"OF_UNIT=c d\"\n", 0o644))
	}
	f.runAll(`echo 'OF_FILE="a b"' >>/etc/default/raftvip && systemctl daemon-reload`)
	f.runAll(`printf 'vrrp_script alive {\nscript alive\nuser nobody\ninterval 3\n}\n' >>` + keepalivedFile)
	f.startKeepalived(documentedVIP)
	const shell = "export CLOUD_KEY=secret; "
	said := f.says(lb2, shell+"raftvip migrate", "next machine")
	said += f.says(lb1, shell+joinCommand.FindString(said), "The migration is complete")
	if strings.Contains(said, "fail over") || strings.Contains(said, "LAN on") {
		t.Error("migrate doubts a good LAN")
	}
	f.says(lb1, shell+"raftvip check-config --run --json", `"result": "succeeded"`)
}

// systemd expands no variable in that file, so the PATH has no system directory.
func TestMigrationCaseOfALiteralPath(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	f.runAll(`echo 'PATH=$PATH:/opt/bin' >>/etc/default/raftvip`)
	f.startKeepalived(documentedVIP)
	f.says(lb1, joinCommand.FindString(f.says(lb2, "raftvip migrate", "systemd expands no variable")), "The migration is complete")
	f.run(lb2, "raftvip migrate --undo")
}

// The service of the preferred machine starts slowly, and only keepalived's drop-in keeps the address away until then.
func TestMigrationCaseOfADropIn(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "", `notify_master "/usr/local/bin/record" root`)
	for _, m := range f.machines {
		for path, text := range map[string]string{
			"/etc/systemd/system/app.service": "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sleep 8\nExecStart=/bin/touch /run/app\n",
			// raftvip's sandbox forbids writing to /usr.
			"/etc/systemd/system/keepalived.service.d/site.conf": "[Unit]\nAfter=app.service\nWants=app.service\n[Service]\n" +
				"ExecStartPre=/bin/sh -c 'echo \"$$SITE\" >/usr/local/%p'\nEnvironment=\"SITE=it's 100%%\"\nEnvironmentFile=/etc/site.*\n",
			"/etc/site.variables": "PORT=80\n",
		} {
			must(t, m.WriteFile(path, text, 0o644))
		}
		must(t, m.WriteFile("/usr/local/bin/record", "#!/bin/sh\necho \"$SITE,$PORT,$(ls /run/app)\" >/run/recorded\n", 0o755))
	}
	f.runAll("systemctl daemon-reload && systemctl start --no-block app")
	f.startKeepalived(documentedVIP)
	const warning = "will not apply to raftvip"
	carry := regexp.MustCompile("mkdir -p .*")
	// One operator pastes the command after the dry run, and the other one after the migration.
	f.run(lb2, carry.FindString(f.says(lb2, "raftvip migrate --dry-run", warning)))
	said := f.says(lb2, "raftvip migrate", "next machine")
	if strings.Contains(said, warning) {
		t.Error("the warning outlasts its command")
	}
	f.run(lb1, carry.FindString(f.says(lb1, joinCommand.FindString(said), "The migration is complete")))
	must(t, lb1.Shutdown(f.ctx))
	must(t, lb1.PowerOn(f.ctx, func() {}))
	f.prints(lb1, "test -s /run/recorded && echo owned", "owned")
	f.says(lb1, "cat /run/recorded", "it's 100%,80,/run/app")
	f.says(lb1, "cat /usr/local/raftvip", "it's 100%")
}

func TestMigrationCaseOfAHookThatStopsTheService(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	site := func(t *testing.T, line string) (f *fleet, lb1, lb2 *netlab.Machine) {
		f, lb1, lb2 = newPairFleet(t)
		f.keepalivedPair(documentedVIP, "", tracksAlive, `notify_stop "/bin/rm /run/service" root`, line)
		f.runAll(`touch /run/service && printf 'vrrp_script alive {\nscript "/usr/bin/test -e /run/service"\nuser root\n}\n' >>` + keepalivedFile)
		f.startKeepalived(documentedVIP)
		return f, lb1, lb2
	}
	t.Run("in place", func(t *testing.T) {
		f, lb1, lb2 := site(t, "")
		f.says(lb1, f.migrateFirst(lb2), "The migration is complete")
		f.runAll("test -e /run/service")
	})
	t.Run("with a move", func(t *testing.T) {
		f, lb1, lb2 := site(t, needsAMove)
		f.says(lb2, "raftvip migrate --dry-run", "notify_stop will run")
		f.says(lb2, "raftvip migrate", "start that service now")
		f.run(lb2, "touch /run/service")
		f.prints(lb2, "raftvip status", "lb2 would take over")
		f.says(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate")), "start that service now")
	})
}

func TestMigrationCaseOfASilentGatewayAndAnotherName(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	f.run(lb1, "sed -i s/VI_1/left/ "+keepalivedFile)
	f.runAll("ip route replace default via 192.0.2.249 dev eth0")
	f.startKeepalived(documentedVIP)
	const cure = "raftvip tiebreak set lan gateway none"
	next := joinCommand.FindString(f.says(lb2, "raftvip migrate", cure))
	f.refuses(lb1, next, "under different names", "raftvip vip list")
	f.says(lb2, "raftvip vip list", "VI_1")
	f.run(lb1, "sed -i s/left/VI_1/ "+keepalivedFile)
	f.says(lb1, next, "The migration is complete")
	f.says(lb1, cure, "survives the loss of either node")
}
