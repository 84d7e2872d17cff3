//go:build nightly

package e2e

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// envOldKeepalived names a keepalived before 2.2. Without it, a script gives the installed one such a version.
const envOldKeepalived = "RAFTVIP_OLD_KEEPALIVED"

func TestMigrationCaseOfAnUndoThatMoves(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "", "use_vmac")
	f.startMasterFirst(documentedVIP)
	f.run(lb1, nextLine(f.run(lb2, "raftvip migrate --allow-move")))
	f.awaitHealthyPair()
	f.awaitPageFrom(lb1)
	f.forgetHooks()
	f.inPlace("the refusals", f.webClients(documentedVIP, lb1), func() {
		f.says(lb1, "raftvip migrate --undo --dry-run", "add --allow-move")
		for _, m := range f.machines {
			f.refuses(m, "raftvip migrate --undo", "use_vmac", "can be lost", "nothing was changed", "add --allow-move")
		}
		f.says(lb1, "raftvip migrate --undo; echo exit $?", "exit 9")
	})
	f.awaitHealthyPair()
	f.says(lb1, "raftvip migrate --undo --allow-move", "runs again")
	f.says(lb2, "raftvip migrate --undo --force", "runs again")
	f.awaitPageFrom(lb1)
}

func TestMigrationCaseOfAnUndoWithASyncGroupsHook(t *testing.T) {
	for _, release := range []string{"installed", "old"} {
		t.Run(release, func(t *testing.T) {
			f, lb1, lb2 := newCountedPair(t, "}\nvrrp_sync_group both {\ngroup {\nVI_1\nVI_2\n}\nnotify \"/root/count group\"")
			for i, m := range f.machines {
				second := Instance{Name: "VI_2", VRID: 52, Priority: 150 - 50*i, AdvertInt: "1", VIPs: []netip.Addr{readersVIP}}
				must(t, m.WriteFile(keepalivedFile, f.run(m, "cat "+keepalivedFile)+second.Conf(), 0o644))
			}
			old := os.Getenv(envOldKeepalived)
			if release == "old" && old != "" {
				f.distribute(old, "/usr/sbin/keepalived")
				f.runAll("sed -i 's/^Type=.*/Type=exec/' /lib/systemd/system/keepalived.service && systemctl daemon-reload")
			}
			f.startMasterFirst(documentedVIP, readersVIP)
			clients := f.webClients(documentedVIP, lb1)
			f.there(clients, "")
			if release == "installed" {
				f.andBack(clients)
				return
			}
			if old == "" {
				f.runAll(`mv /usr/sbin/keepalived /usr/local/sbin/ &&
					printf '#!/bin/sh\n[ "$1" = --version ] || exec /usr/local/sbin/keepalived "$@"\necho Keepalived v2.1.5 >&2\n' | install /dev/stdin /usr/sbin/keepalived`)
			}
			f.inPlace("the refusal, and the master's way back", clients, func() {
				f.refuses(lb2, "raftvip migrate --undo", "keepalived 2.1 runs notify of the sync group both", "add --allow-move")
				f.says(lb1, "raftvip migrate --undo", "no hook runs")
				time.Sleep(2 * time.Second) // the reload is asynchronous
			})
			if said := f.says(lb2, "raftvip migrate --undo --allow-move", "runs again"); strings.Contains(said, "no hook runs") {
				t.Error("--undo says that no hook runs")
			}
			f.awaitPageFrom(lb1)
		})
	}
}

// systemd's sandbox stands in for SELinux, which lets keepalived create files but no FIFO.
func TestMigrationCaseOfAnUndoWithoutAFIFO(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/systemd/system/keepalived.service.d/no-fifo.conf", "[Service]\nSystemCallFilter=~mknod mknodat\nSystemCallErrorNumber=EACCES\n", 0o644))
	}
	f.runAll("sed -i /notify_fifo/d " + keepalivedFile + " && systemctl daemon-reload")
	f.startMasterFirst(documentedVIP)
	f.migrateBoth("")
	f.inPlace("the refusals", f.webClients(documentedVIP, lb1), func() {
		for _, m := range []*netlab.Machine{lb2, lb1} {
			began := time.Now()
			f.refuses(m, "raftvip migrate --undo", "has not created the FIFO", "SELinux", "add --allow-move")
			took := time.Since(began)
			t.Logf("the refusal on %s took %v", m.Name, took)
			if took > 25*time.Second { // the wait for keepalived's states lasts over 30 s
				t.Errorf("the refusal on %s took %v, want some seconds", m.Name, took)
			}
			f.run(m, "systemctl is-active raftvip && ! pgrep -x keepalived")
		}
		time.Sleep(4 * time.Second) // a backup that has lost its master would take over
	})
	f.wantNoTrace()
	for _, m := range []*netlab.Machine{lb2, lb1} {
		f.says(m, "raftvip migrate --undo --allow-move", "runs again")
	}
	f.awaitPageFrom(lb1)
}
