package e2e

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestSystemdIsTheTruthAboutAService tracks real units whose markers mislead.
func TestSystemdIsTheTruthAboutAService(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 1)
	f.install()
	m := f.machines[0]
	for name, settings := range map[string]string{
		"slow":   "ExecStartPre=/bin/sh -c 'until test -e /run/go; do sleep 0.2; done'\nExecStart=/bin/sleep 1d\nTimeoutStartSec=infinity",
		"script": "Type=forking\nRemainAfterExit=yes\nGuessMainPID=no\nExecStart=/bin/sh -c 'sleep 1d &'",
		// These two are laid out as Debian's postfix.
		"mail":  "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n[Unit]\nWants=mail@-.service",
		"mail@": "ExecStart=/bin/sleep 1d\n[Unit]\nPartOf=mail.service",
	} {
		must(t, m.WriteFile("/etc/systemd/system/"+name+".service", "[Service]\n"+settings+"\n", 0o644))
	}
	must(t, StartHAProxy(f.ctx, m))
	says := func(line string, succeeds bool, want string) {
		t.Helper()
		if o := get[netlab.Output](t)(m.Run(f.ctx, line)); (o.Code == 0) != succeeds || !strings.Contains(o.Stderr, want) {
			t.Fatalf("%s: %v; want %q", line, o, want)
		}
	}
	f.run(m, "systemctl start script mail && systemctl start --no-block slow")
	says("raftvip init --service haprxy", false, "has no service haprxy")
	says("raftvip init --check http://192.0.2.10/", false, "loopback")
	says("raftvip init --vip 192.0.2.10/24 --service slow --service haproxy --require http://localhost/ --now", true, "service slow is down on lb1")
	f.waitOwner(documentedVIP, m)
	says("raftvip service track haprxy", false, "on no node")
	says("raftvip service track ssh.socket", false, "must be a service")
	says("raftvip service track script", true, "RemainAfterExit")

	says("raftvip service track mail", true, "run: raftvip service track mail@-")
	if st := f.run(m, "raftvip status || true"); strings.Contains(st, "is a wrapper") {
		t.Errorf("status warns of a wrapper beside --require:\n%s", st)
	}

	f.noticed(m, "it is still starting")
	f.run(m, "touch /run/go")
	f.prints(m, "ls /run/raftvip-track", "slow")

	f.run(m, "systemctl stop slow && touch /run/raftvip-track/slow")
	f.noticed(m, "slow down")
	f.prints(m, "raftvip status", "script up")
	f.run(m, "systemctl kill script && systemctl kill --signal STOP haproxy")
	f.noticed(m, "script down")
	f.noticed(m, "haproxy hangs")
	f.noticed(m, "outage: no node serves")

	f.run(m, "raftvip set --force --require off")
	f.prints(m, "raftvip status", "service mail is a wrapper")
	f.run(m, "raftvip service track mail@- && ! { raftvip status | grep wrapper; } && systemctl kill mail@-")
	f.noticed(m, "mail@- down")
}
