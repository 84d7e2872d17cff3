//go:build nightly

package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// attachDisk gives each machine its own loop device on one file in dir, so that they share no mount.
func (f *fleet) attachDisk(m *netlab.Machine, dir string) {
	t := f.t
	loop := strings.TrimSpace(get[string](t)(shell(f.ctx, dir, "truncate -s 64M disk && losetup --find --show disk")))
	t.Cleanup(func() { get[string](t)(shell(context.Background(), dir, "losetup --detach "+loop)) })
	f.run(m, "mknod /dev/shared b "+get[string](t)(shell(f.ctx, dir, "stat -c '0x%t 0x%T' "+loop)))
	// Without udev, systemd must not wait for the device. A read-only /sys tells it so.
	f.run(m, "mount -o remount,bind,ro /sys && systemctl daemon-reexec")
}

func TestRecipeDisk(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	dir := t.TempDir()
	attach := func(m *netlab.Machine) { f.attachDisk(m, dir) }
	attach(lb1)
	attach(lb2)
	g := f.guide("docs/recipes/disk.md")
	g.on["both"] = f.machines
	g.rest()
	servedBy := func(m *netlab.Machine, text string) {
		f.prints(m, "systemctl is-active nginx && curl -sS --max-time 2 http://192.0.2.10/greeting", text)
	}
	f.awaitHealthyPair()
	judgeTruth := f.watchWebClient()
	f.run(lb2, "echo again >/var/www/html/greeting && raftvip transfer lb1")
	servedBy(lb1, "again")
	f.runAll("! journalctl -u raftvip | grep 'hook exited 75'")

	began := time.Now()
	must(t, lb1.Shutdown(f.ctx))
	servedBy(lb2, "again")
	took := time.Since(began)
	if t.Logf("a shutdown of the owner cost %v", took); took > 20*time.Second {
		t.Error("the new owner found the disk still mounted")
	}
	must(t, lb1.PowerOn(f.ctx, func() { must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0))) }))
	attach(lb1)
	f.awaitHealthyPair()
	must(t, judgeTruth())

	must(t, f.lab.Isolate(lb2.Host))
	servedBy(lb1, "again")
}
