package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// surroundings is a check that writes down what it may do, and starts a service once.
const surroundings = `#!/bin/sh
say() { echo "$1" >>/run/seen.new; }
rm -f /run/seen.new
cat /home/ops/private >/dev/null && say "files of others"
test -x /root/check.sh && say "/root"
perl -MSocket -e 'socket(S,PF_INET,SOCK_STREAM,0); bind(S,sockaddr_in(81,INADDR_ANY)) or die' && say "ports below 1024"
su -s /bin/sh nobody -c true && say "su"
test "$(cat /proc/self/oom_score_adj)" = 0 && say "oom_score_adj"
test "$(env | grep -c 'NOTIFY_SOCKET\|WATCHDOG_\|INVOCATION_ID\|JOURNAL_STREAM')" = 0 && say "environment"
ls /proc/self/fd >/run/descriptors # with that of the directory
test "$(wc -l </run/descriptors)" = 4 && say "descriptors"
if [ ! -e /run/service.pid ]; then
	setsid sleep 100000 </dev/null >/dev/null 2>&1 &
	echo $! >/run/service.pid
fi
mv /run/seen.new /run/seen
`

// TestScriptsRunUnconfinedUnderTheShippedUnit: under the shipped unit a check may do what keepalived's may, and what
// it has started outlives the daemon.
func TestScriptsRunUnconfinedUnderTheShippedUnit(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	ctx := bounded(t, 3*time.Minute)
	m := get[[]*netlab.Machine](t)(Boot(ctx, lab, path, shippedUnit))[0]
	must(t, m.WriteFile("/root/check.sh", surroundings, 0o755))
	must(t, m.WriteFile("/home/ops/private", "x", 0o600))
	get[string](t)(m.Must(ctx, "chown nobody /home/ops/private"))
	must(t, m.WriteFile("/etc/raftvip/raftvip.conf", "vrrp_script chk {\n script /root/check.sh\n user root\n interval 2\n timeout 60\n}\n"+
		"vrrp_instance a {\n interface eth0\n virtual_router_id 51\n track_script {\n  chk\n }\n virtual_ipaddress {\n  "+vip4.String()+"/24\n }\n}\n", 0o644))
	get[string](t)(m.Must(ctx, "raftvip init --now"))
	want := "files of others\n/root\nports below 1024\nsu\noom_score_adj\nenvironment\ndescriptors\n"
	var seen string
	err := netlab.WaitFor(bounded(t, time.Minute), "the check to have run", func() error {
		b, err := os.ReadFile(m.Path("/run/seen"))
		if seen = string(b); err == nil && seen != want {
			err = fmt.Errorf("it may only: %q", seen)
		}
		time.Sleep(50 * time.Millisecond)
		return err
	})
	if err != nil {
		journal, _ := m.Journal(ctx, "raftvip")
		t.Fatalf("%v\n%s", err, journal)
	}
	before := get[string](t)(m.Must(ctx, "cat /run/service.pid"))
	get[string](t)(m.Must(ctx, "systemctl restart raftvip"))
	get[string](t)(m.Must(ctx, "kill -0 "+strings.TrimSpace(before)))

	// check-config says what the service will see, not what its user does.
	must(t, m.WriteFile("/etc/systemd/system/raftvip.service.d/home.conf", "[Service]\nProtectHome=yes\n", 0o644))
	get[string](t)(m.Must(ctx, "raftvip check-config"))
	get[string](t)(m.Must(ctx, "systemctl daemon-reload && systemctl restart raftvip"))
	if o := get[netlab.Output](t)(m.Run(ctx, "raftvip check-config")); o.Code != 1 || !strings.Contains(o.Stdout, "/root/check.sh") {
		t.Errorf("a script that the service cannot see: %v", o)
	}
	get[string](t)(m.Must(ctx, "rm -r /etc/systemd/system/raftvip.service.d && systemctl daemon-reload && systemctl restart raftvip"))

	// A watchdog's abort: what hangs can be read, and the service is there again. The names of
	// transitions are what the journal has of priority notice.
	get[string](t)(m.Must(ctx, "systemctl kill --kill-whom=main -s ABRT raftvip"))
	netlab.MustWait(t, time.Minute, "the report, and another daemon", func() error {
		time.Sleep(50 * time.Millisecond)
		_, err := m.Must(ctx, "journalctl -u raftvip | grep -q 'aborted by SIGABRT' && raftvip status")
		return err
	})
	if lines := get[string](t)(m.Must(ctx, "journalctl -u raftvip -p err | wc -l")); len(strings.TrimSpace(lines)) > 2 {
		t.Errorf("the report has %s lines", lines)
	}
	get[string](t)(m.Must(ctx, "journalctl -u raftvip -p notice | grep 'level=NOTICE msg=owner .*transition=\"standby to owner\"'"))
}

// TestHardenedUnitStillOwnsAndRunsChecks: in the sandbox that is offered, the daemon owns under the guard, and a check may
// look at what it needs.
func TestHardenedUnitStillOwnsAndRunsChecks(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	ctx := bounded(t, 3*time.Minute)
	m := get[[]*netlab.Machine](t)(Boot(ctx, lab, path, shippedUnit))[0]
	must(t, m.Install(filepath.Join(filepath.Dir(shippedUnit), "hardened.conf"), "/etc/systemd/system/raftvip-scripts.service.d/hardened.conf", 0o644))
	must(t, m.WriteFile("/root/check.sh", "#!/bin/sh\nset -e\npidof sleep\nsu -s /bin/sh nobody -c true\ncat /home/ops/private\n"+
		"systemctl start made.service\n", 0o755))
	must(t, m.WriteFile("/home/ops/private", "x", 0o600))
	must(t, m.WriteFile("/etc/systemd/system/made.service", "[Service]\nExecStart=sleep infinity\n", 0o644))
	get[string](t)(m.Must(ctx, "chown nobody /home/ops/private && systemctl daemon-reload"))
	get[string](t)(m.Must(ctx, "setsid --fork su -s /bin/sh nobody -c 'exec sleep infinity' >/dev/null 2>&1 </dev/null"))
	must(t, m.WriteFile("/etc/raftvip/raftvip.conf", "raft {\n guard_pin_dir /sys/fs/bpf/raftvip\n}\n"+
		"vrrp_script chk {\n script /root/check.sh\n user root\n interval 2\n timeout 60\n}\n"+
		"vrrp_instance a {\n interface eth0\n use_vmac\n virtual_router_id 51\n track_script {\n  chk\n }\n virtual_ipaddress {\n  "+vip4.String()+"/24\n }\n}\n", 0o644))
	get[string](t)(m.Must(ctx, "raftvip init --now"))
	err := netlab.WaitFor(bounded(t, time.Minute), "the check to succeed", func() error {
		_, err := m.Must(ctx, "raftvip status")
		return err
	})
	if err != nil {
		journal, _ := m.Journal(ctx, "raftvip")
		t.Fatalf("%v\n%s", err, journal)
	}
	if st := get[string](t)(m.Must(ctx, "raftvip status --json")); !strings.Contains(st, `"kind": "bpf-tcx"`) {
		t.Errorf("another guard: %s", st)
	}
	get[string](t)(m.Must(ctx, "systemctl is-active made && systemctl restart raftvip && systemctl stop raftvip && ! ip address show | grep -q "+vip4.String()))
}

// TestDaemonAsPID1ReapsOrphans: in a container without an init, what scripts leave behind does not pile up.
func TestDaemonAsPID1ReapsOrphans(t *testing.T) {
	c := newCluster(t, setup{nodes: 1})
	n := c.Nodes[0]
	ran := filepath.Join(n.Dir, "ran")
	script := get[string](t)(n.WriteFile("check.sh", "#!/bin/sh\n(sleep 0.1 &)\necho >>"+ran+"\n"))
	must(t, os.Chmod(script, 0o755))
	n.Config = get[string](t)(n.WriteFile("raftvip.conf", "vrrp_script chk {\n script "+script+"\n interval 0.2\n timeout 60\n}\n"+
		"vrrp_instance a {\n interface eth0\n virtual_router_id 51\n track_script {\n  chk\n }\n virtual_ipaddress {\n  "+vip4.String()+"/24\n }\n}\n"))
	run(t, n, "init", "--name", n.Name)
	p, err := n.Host.Start(netlab.Cmd{Name: n.Name, Args: append([]string{"unshare", "--pid", "--fork", "--kill-child", "--mount-proc"}, n.args("run")...), Env: noEnv})
	must(t, err)
	n.proc = p
	netlab.MustWait(t, time.Minute, "the check to have run ten times", func() error {
		b, err := os.ReadFile(ran)
		if err == nil && len(b) < 10 {
			err = fmt.Errorf("%d times", len(b))
		}
		return err
	})
	netlab.MustWait(t, 10*time.Second, "no more than one of its processes to be a zombie", func() error {
		zombies := 0
		for _, pid := range p.Tree() {
			if b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat"); err == nil && strings.Contains(string(b), ") Z ") {
				zombies++
			}
		}
		if zombies > 1 {
			return fmt.Errorf("%d zombies", zombies)
		}
		return nil
	})
	owner(t, c, n)
}
