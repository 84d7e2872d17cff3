//go:build nightly

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// plainDiskFile is a keepalived file for a shared disk, with nothing that raftvip has added.
const plainDiskFile = `vrrp_instance files {
    interface eth0
    virtual_router_id 51
    priority %d
    virtual_ipaddress {
        192.0.2.10/24
    }
    notify_master "/bin/sh -c 'mount /dev/shared /srv && systemctl start app'" root
    notify_backup "/bin/sh -c 'systemctl stop app; umount /srv'" root
    notify_fault "/bin/sh -c 'systemctl stop app; umount /srv'" root
}
`

// fileWriter syncs files, and lists each in /var/log/synced. It needs 2 s to stop, and writes on meanwhile.
const fileWriter = `#!/bin/bash
trap 'end=$((${EPOCHREALTIME/./} + 2000000))' TERM
until [ -n "$end" ] && [ "${EPOCHREALTIME/./}" -gt "$end" ]; do
    name=$HOSTNAME-$EPOCHREALTIME
    echo "$name" >"/srv/$name" && sync "/srv/$name" /srv && echo "$name" >>/var/log/synced
    sleep 0.05
done
`

// A plainDisk is a pair with plainDiskFile. Its file system has no mmp, so nothing else prevents a second mount.
type plainDisk struct {
	*fleet
	lb1, lb2 *netlab.Machine
}

func TestRecipePlainDisk(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	lb1, lb2 := f.machines[0], f.machines[1]
	d, dir := plainDisk{f, lb1, lb2}, t.TempDir()
	f.install()
	for i, m := range f.machines {
		f.attachDisk(m, dir)
		// systemd does this except in a container. The sandbox of a service would otherwise keep a disk mounted.
		f.run(m, "mount --make-rshared /")
		must(t, m.WriteFile("/usr/local/bin/app", fileWriter, 0o755))
		must(t, m.WriteFile("/etc/systemd/system/app.service", "[Service]\nExecStart=/usr/local/bin/app\nKillMode=mixed\n", 0o644))
		must(t, m.WriteFile(keepalivedFile, fmt.Sprintf(plainDiskFile, 150-50*i), 0o644))
		f.run(m, "mkdir -p /srv && touch /var/log/synced && systemctl daemon-reload && systemctl disable --quiet raftvip")
	}
	f.run(lb1, formatDisk)
	f.runAll("systemctl enable --quiet --now keepalived")
	d.awaitWriter(lb1)
	d.loseAndRegainCable("keepalived", t.Logf)

	f.run(lb1, nextLine(f.run(lb2, "raftvip migrate")))
	f.awaitHealthyPair()
	f.run(lb1, "! journalctl -u raftvip | grep hook=notify_master")
	d.loseAndRegainCable("raftvip, migrated in place", t.Errorf)

	f.awaitHealthyPair()
	f.run(lb1, "raftvip set --timeout 300ms")
	time.Sleep(2 * operatorsPause)
	d.loseAndRegainCable("raftvip, default timeout", t.Errorf)

	f.awaitHealthyPair()
	f.run(lb1, "systemctl restart raftvip")
	f.awaitHealthyPair()
	time.Sleep(3 * operatorsPause) // lb1 preempts
	d.awaitWriter(lb1)
	d.judge("raftvip: a restart of the daemon", lb1, t.Errorf)
}

const formatDisk = "mkfs.ext4 -qF -e continue /dev/shared"

// loseAndRegainCable causes a failover, and then a planned move by preemption.
func (d plainDisk) loseAndRegainCable(under string, lost func(string, ...any)) {
	time.Sleep(operatorsPause)
	must(d.t, d.lab.LinkDown(d.lb1.Host))
	d.awaitWriter(d.lb2)
	d.judge(under+": a pulled cable", d.lb2, lost)
	must(d.t, d.lab.LinkUp(d.lb1.Host))
	d.awaitWriter(d.lb1)
	d.judge(under+": a planned move", d.lb1, lost)
}

// awaitWriter waits until only one machine has the disk, and has written for a while.
func (d plainDisk) awaitWriter(writer *netlab.Machine) {
	for _, m := range d.machines {
		if m == writer {
			d.prints(m, "systemctl is-active app && echo writes", "writes")
		} else {
			d.prints(m, "mountpoint -q /srv || echo free", "free")
		}
	}
	time.Sleep(2 * time.Second)
}

// judge counts the synced files that a new mount lacks. The writer then continues on an empty disk.
func (d plainDisk) judge(event string, writer *netlab.Machine, lost func(string, ...any)) {
	stored := strings.Fields(d.run(writer, "systemctl stop app && umount /srv && mount /dev/shared /srv && { cat /srv/lb* 2>/dev/null; umount /srv; }"))
	var synced []string
	for _, m := range d.machines {
		synced = append(synced, strings.Fields(d.run(m, "cat /var/log/synced && : >/var/log/synced"))...)
	}
	gone := slices.DeleteFunc(slices.Clone(synced), func(name string) bool { return slices.Contains(stored, name) })
	report := d.t.Logf
	if len(gone) > 0 || len(synced) == 0 {
		report = lost
	}
	report("%s: %d of %d synced files are lost", event, len(gone), len(synced))
	d.run(writer, formatDisk+" && mount /dev/shared /srv && systemctl start app")
}
