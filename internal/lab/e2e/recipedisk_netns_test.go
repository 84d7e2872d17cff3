//go:build nightly

package e2e

import (
	"context"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRecipeDisk gives each machine its own loop device on one file, so that they share no mount.
func TestRecipeDisk(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	dir := t.TempDir()
	for _, m := range f.machines {
		loop := strings.TrimSpace(get[string](t)(shell(f.ctx, dir, "truncate -s 64M disk && losetup --find --show disk")))
		t.Cleanup(func() { get[string](t)(shell(context.Background(), dir, "losetup --detach "+loop)) })
		f.run(m, "mknod /dev/shared b "+get[string](t)(shell(f.ctx, dir, "stat -c '0x%t 0x%T' "+loop)))
		// Without udev, systemd must not wait for the device. A read-only /sys tells it so.
		f.run(m, "mount -o remount,bind,ro /sys && systemctl daemon-reexec")
	}
	g := f.guide("docs/recipes/disk.md")
	g.on["both"] = f.machines
	g.rest()
	servedBy := func(m *netlab.Machine, text string) {
		f.prints(m, "systemctl is-active nginx && curl -sS --max-time 2 http://192.0.2.10/greeting", text)
	}
	f.awaitHealthyPair()
	f.run(lb2, "echo again >/var/www/html/greeting && raftvip transfer lb1")
	servedBy(lb1, "again")
	f.runAll("! journalctl -u raftvip | grep 'hook exited 75'")
	must(t, f.lab.Isolate(lb1.Host))
	servedBy(lb2, "again")
}
