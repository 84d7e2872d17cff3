package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// unconfinedHook does what no sandbox would let it, or let the machine see.
const unconfinedHook = `#!/bin/sh -e
unshare --net true
touch /usr/from-hook /root/from-hook
mkdir -p /srv/moved
mountpoint -q /srv/moved || mount -t tmpfs moved /srv/moved
`

// sandboxedFile has the daemon itself write where keepalived's files have it write.
const sandboxedFile = `global_defs {
 script_user root
 notify_fifo /etc/raftvip/fifo nobody
}
raft {
 guard %s
 guard_pin_dir /sys/fs/bpf/raftvip
}
track_file weight {
 file /etc/raftvip/weight
 init_file 0
}
vrrp_script chk {
 script "/usr/bin/touch /tmp/checked"
 user nobody
 interval 1
 timeout 60
}
vrrp_instance a {
 interface eth0
 virtual_router_id 51
 @renamed priority 123
 notify_master /root/master.sh
 notify_stop "/usr/bin/umount /srv/moved"
 track_script {
  chk
 }
 track_file {
  weight
 }
 virtual_ipaddress {
  %v/24
 }
}
`

// TestShippedUnitConfinesTheDaemonButNotScripts: the shipped unit confines the daemon, which has its guards all the same, and not its
// scripts, whose service comes, goes and comes back as the daemon needs it.
func TestShippedUnitConfinesTheDaemonButNotScripts(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	ctx := bounded(t, 5*time.Minute)
	m := get[[]*netlab.Machine](t)(Boot(ctx, lab, path, shippedUnit))[0]
	does := func(line string) string { t.Helper(); return get[string](t)(m.Must(ctx, line)) }
	soon := func(line string) {
		t.Helper()
		err := waitFor(bounded(t, time.Minute), line, func() error {
			time.Sleep(100 * time.Millisecond)
			_, err := m.Must(ctx, line)
			return err
		})
		if err != nil {
			journal, _ := m.Journal(ctx, "raftvip")
			t.Fatalf("%v\n%s", err, journal)
		}
	}
	const scriptsPID, scriptsAway = "systemctl show -p MainPID raftvip-scripts", "raftvip status | grep 'raftvip-scripts.service does not answer'"
	owns := "ip address show | grep -q " + vip4.String()
	does("systemd-analyze verify --man=no raftvip.service raftvip-scripts.service")
	does("systemd-analyze security --offline=yes --threshold=40 /usr/lib/systemd/system/raftvip.service")
	must(t, m.WriteFile("/root/master.sh", unconfinedHook, 0o755))

	for i, guard := range []string{"nft", "bpf-clsact", "bpf-tcx"} {
		must(t, m.WriteFile("/etc/raftvip/raftvip.conf", fmt.Sprintf(sandboxedFile, guard, vip4), 0o644))
		if i == 0 {
			does("raftvip init")
		}
		does("systemctl start raftvip")
		soon(owns + " && mountpoint /srv/moved && raftvip status --verbose | grep " + guard)
		does("touch /proc/$(systemctl show -p MainPID --value raftvip)/root/usr/x 2>&1 | grep Read-only")
		does("systemctl reload raftvip && test -s /etc/raftvip/weight && test $(stat -c %U /etc/raftvip/fifo) = nobody")
		does("systemctl stop raftvip && ! mountpoint /srv/moved && ! " + owns)
		soon("! systemctl is-active raftvip-scripts")
	}

	does("systemctl start raftvip")
	before := does(scriptsPID)
	does("systemctl restart raftvip")
	if does(scriptsPID) == before {
		t.Error("an upgrade would leave the old script service running")
	}
	for _, unit := range []string{"raftvip-scripts", "raftvip"} {
		pid := does("systemctl show -p MainPID --value " + unit + " | tr -d '\n'")
		does("kill -9 " + pid)
		soon("systemctl is-active " + unit + " && ! test -e /proc/" + pid + " && rm -f /tmp/checked")
		soon("test -e /tmp/checked && raftvip status && " + owns)
	}
	does("systemctl stop raftvip-scripts")
	soon(scriptsAway + " && ! " + owns)
	does("systemctl start raftvip-scripts")
	soon(owns)

	// A machine from a template is given its name while the service runs.
	does("hostname renamed")
	soon("raftvip reload && raftvip status | grep ' 123$'")
}
