//go:build nightly

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// slowSwitch takes and releases a disk, if there is one. Its release goes on for /run/takes seconds after the mount has left the table.
const slowSwitch = `#!/bin/sh
trap '' TERM
if [ $3 = MASTER ]; then
    date +%s%N >/run/taken
    if [ -e /dev/shared ]; then mount /dev/shared /srv; fi
elif [ -e /run/taken ] && [ ! -e /run/begun ]; then
    touch /run/begun
    if [ -e /dev/shared ]; then umount /srv; fi
    if [ -e /run/stops ]; then systemctl stop haproxy; fi
    sleep $(cat /run/takes)
    echo released && date +%s%N >/run/released && rm /run/taken /run/begun
fi
`

func newSlowSwitchPair(t *testing.T, disk bool, takes string) (f *fleet, lb1, lb2 *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 = newPairFleet(t)
	dir := t.TempDir()
	for _, m := range f.machines {
		if disk {
			f.attachDisk(m, dir)
		}
		must(t, m.WriteFile("/usr/local/bin/switch", slowSwitch, 0o755))
		f.run(m, "mount --make-rshared / && mkdir -p /srv && echo "+takes+" >/run/takes && "+
			"printf 'vrrp_instance default {\\n notify /usr/local/bin/switch root\\n}\\n' >>"+ownFile)
	}
	if disk {
		f.run(lb1, formatDisk)
	}
	f.found(f.machines, "--vip 192.0.2.10/24")
	f.awaitHealthyPair()
	f.prints(lb1, "ls /run", "taken")
	time.Sleep(operatorsPause)
	return f, lb1, lb2
}

// wantOrder fails unless one machine has taken the disk after the other had released it.
func (f *fleet) wantOrder(from, to *netlab.Machine) {
	f.t.Helper()
	f.prints(from, "ls /run", "released")
	f.prints(to, "findmnt /srv", "/srv")
	if released, taken := f.run(from, "cat /run/released"), f.run(to, "cat /run/taken"); taken < released {
		f.t.Errorf("%s has taken the disk at %s, before %s had released it at %s", to.Name, taken, from.Name, released)
	}
}

func TestLongHabitSlowReleaseOfADisk(t *testing.T) {
	f, lb1, lb2 := newSlowSwitchPair(t, true, "18")
	if said := f.run(lb1, "raftvip transfer 2>&1"); !strings.Contains(said, "the disk at /srv") {
		t.Errorf("transfer does not name the disk:\n%s", said)
	}
	time.Sleep(3 * time.Second)
	if said := f.run(lb1, "raftvip status; true"); !strings.Contains(said, "the disk at /srv") {
		t.Errorf("status does not name the disk:\n%s", said)
	}
	f.wantOrder(lb1, lb2)
	time.Sleep(operatorsPause)
	f.run(lb2, "systemctl stop raftvip")
	f.wantOrder(lb2, lb1)
}

func TestLongHabitSlowReleaseOutlivesTheStop(t *testing.T) {
	for name, before := range map[string]string{
		"a slow hook": "echo 18 >/run/takes",
		"a hook that stops an earlier service": `touch /run/stops && systemctl start haproxy && mkdir -p /etc/systemd/system/raftvip.service.d &&
			printf '[Unit]\nAfter=haproxy.service\n' >/etc/systemd/system/raftvip.service.d/after.conf && systemctl daemon-reload`,
	} {
		t.Run(name, func(t *testing.T) {
			f, lb1, _ := newSlowSwitchPair(t, false, "2")
			f.run(lb1, before)
			f.run(lb1, "systemctl stop raftvip")
			f.run(lb1, "test ! -e /run/released && systemctl show -p Result raftvip | grep success")
			f.prints(lb1, "ls /run", "released")
		})
	}
}
