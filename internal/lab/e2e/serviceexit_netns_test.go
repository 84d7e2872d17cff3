//go:build nightly

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestKernelReportsOnlyCrashes does harmless things to real units, and then kills two while systemd cannot say so.
func TestKernelReportsOnlyCrashes(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 1)
	f.install()
	m := f.machines[0]
	const forking = "[Service]\nType=forking\nPIDFile=/run/%N.pid\n"
	for path, text := range map[string]string{
		// serve NAME CGROUP starts a server, in a cgroup beside the units if one is named.
		"/usr/bin/serve":                      "#!/bin/sh\nsleep 1d &\n[ -z $2 ] || { mkdir -p /sys/fs/cgroup/$2; echo $! >/sys/fs/cgroup/$2/cgroup.procs; }\necho $! >/run/$1.pid",
		"/etc/systemd/system/twostep.service": forking + "ExecStart=serve %N\nExecReload=sh -c 'kill $MAINPID; sleep 0.05'\nExecReload=serve %N",
		// As with a container, the main process is outside the unit's cgroup.
		"/etc/systemd/system/outside.service": forking + "ExecStart=serve %N box\nExecStartPost=sh -c 'sleep 2d &'\nExecReload=sh -c 'serve %N box; kill $MAINPID'",
		"/etc/systemd/system/remains.service": forking + "RemainAfterExit=yes\nExecStart=serve %N",
		"/etc/systemd/system/demand.service":  "[Service]\nExecStart=sleep 1d",
		"/etc/systemd/system/demand.socket":   "[Socket]\nListenStream=/run/demand",
		"/etc/nginx/sites-available/default":  "server { listen 8080; }",
	} {
		must(t, m.WriteFile(path, text+"\n", 0o755))
	}
	must(t, StartHAProxy(f.ctx, m))
	const services = "haproxy nginx twostep outside remains demand"
	f.run(m, "systemctl daemon-reload && systemctl start demand.socket "+services)
	f.run(m, "raftvip init --vip 192.0.2.10/24 --now --service "+strings.ReplaceAll(services, " ", " --service "))
	f.prints(m, "ls /run/raftvip-track | wc -l", "6")
	const watchesOnlyTheProxies = `test "$(grep -hs ^Pid: /proc/$(systemctl show -P MainPID raftvip)/fdinfo/* | cut -f2 | sort)" = ` +
		`"$(systemctl show -P MainPID haproxy nginx | grep . | sort)" && echo yes`
	const downs = "journalctl --sync; journalctl -u raftvip | grep -c 'tracked service is down' || true"
	f.prints(m, watchesOnlyTheProxies, "yes")
	before := f.run(m, downs)
	for range 3 {
		for _, harmless := range []string{
			"systemctl reload haproxy nginx",
			"systemctl reload twostep",
			"systemctl reload outside",
			"kill -KILL $(pgrep -P $(cat /run/nginx.pid))",
			"old=$(cat /run/nginx.pid); kill -USR2 $old; until test -s /run/nginx.pid.oldbin -a -s /run/nginx.pid; do sleep 0.1; done; kill -QUIT $old",
			"systemctl daemon-reexec",
		} {
			f.run(m, harmless+" && sleep 0.3")
			f.prints(m, watchesOnlyTheProxies, "yes")
			if f.run(m, downs) != before {
				t.Fatalf("a service counts as down after: %s", harmless)
			}
		}
	}

	// Without the kernel's report, the daemon would have to ask systemd, which is stopped.
	must(t, m.WithoutSystemd(func() {
		for _, name := range []string{"haproxy", "nginx"} {
			get[time.Duration](t)(m.KillUnit(name))
			f.prints(m, "raftvip status || true", name+" down")
		}
	}))
}
