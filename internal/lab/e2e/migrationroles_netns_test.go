//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

var readersVIP = netip.MustParseAddr("192.0.2.20")

// roleInstance follows the machine that has the file /run/ROLE.
func roleInstance(role string, vip netip.Addr) string {
	return fmt.Sprintf(`vrrp_script is_%s {
    script "/usr/bin/test -e /run/%[1]s"
}
vrrp_instance %[1]s {
    interface eth0
    virtual_router_id %d
    track_script {
        is_%[1]s
    }
    virtual_ipaddress {
        %[3]s/24
    }
}
`, role, vip.As4()[3], vip)
}

// says runs a line that has to succeed and to print a text, and returns all that it printed.
func (f *fleet) says(m *netlab.Machine, line, text string) string {
	f.t.Helper()
	out := f.run(m, line+" 2>&1")
	f.t.Logf("%s# %s\n%s", m.Name, line, out)
	if !strings.Contains(out, text) {
		f.t.Errorf("%s# %s: want %q", m.Name, line, text)
	}
	return out
}

// needsAMove is a line of an instance that rules out a migration in place, and changes nothing for clients.
const needsAMove = "virtual_routes {\n198.18.7.0/24 dev eth0 protocol static no_track\n}"

// TestMigrationCaseInPlaceOfRoles has the same site without a move.
func TestMigrationCaseOfADatabasePair(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const pause = 10 * time.Second
	for name, withReader := range map[string]bool{"writer": false, "writer and reader": true} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			file, first := roleInstance("primary", documentedVIP), "raftvip migrate"
			if withReader {
				file, first = file+roleInstance("replica", readersVIP), first+" --force"
			}
			file = strings.Replace(file, "interface eth0\n", "interface eth0\n"+needsAMove+"\n", 1)
			roles := func(primary, replica *netlab.Machine) {
				f.run(replica, "rm -f /run/primary && touch /run/replica")
				f.run(primary, "rm -f /run/replica && touch /run/primary")
				f.waitOwner(documentedVIP, primary)
				if withReader {
					f.waitOwner(readersVIP, replica)
				}
			}
			for _, m := range f.machines {
				must(t, m.WriteFile(keepalivedFile, file, 0o644))
			}
			f.runAll("systemctl enable --now keepalived")
			roles(lb1, lb2)

			f.costsAtMost(pause, "the migration", documentedVIP, func() {
				f.says(lb1, joinCommand.FindString(f.says(lb2, first, "selects_owner")), "The migration is complete")
				f.run(lb1, "ip address | grep "+documentedVIP.String()+"/")
			})
			f.runAll("sed -i '/^vrrp_script/a selects_owner' " + keepalivedFile + " && raftvip reload")
			roles(lb2, lb1)
			f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
			f.says(lb1, "raftvip status && raftvip doctor", "survives the loss of 1")

			f.costsAtMost(pause, "the way back", documentedVIP, func() {
				f.says(lb2, "raftvip migrate --undo", "pause")
				f.says(lb1, "raftvip migrate --undo", "runs again")
				roles(lb2, lb1)
			})
		})
	}
}

// With the advised register, a pair without addresses keeps its failover.
func TestMigrationCaseOfAHookThatMovesTheAddress(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	for i, m := range f.machines {
		const file = "vrrp_instance floating {\ninterface eth0\nvirtual_router_id 51\npriority %d\nnotify /root/hook\n}\n"
		must(t, m.WriteFile("/root/hook", "#!/bin/sh\necho $3 >/root/state\n", 0o755))
		must(t, m.WriteFile(keepalivedFile, fmt.Sprintf(file, 101-i), 0o644))
		f.run(m, "systemctl enable --now keepalived")
	}
	f.prints(lb1, "cat /root/state", "MASTER")
	f.says(lb2, "raftvip migrate --dry-run", "tiebreak set ssh://")

	nas, dir := f.lab.Client(0), filepath.Join(f.lab.Dir(), "nas")
	must(t, os.Mkdir(dir, 0o755))
	get[*netlab.Proc](t)(nas.Start(netlab.Cmd{Name: "nas", OwnPIDs: true, Args: []string{"unshare", "--mount", "sh", "-ec", nasScript, "sh", dir}}))
	host := nas.Addr4(netlab.Front).String()
	for _, m := range f.machines {
		f.prints(m, "ssh-keyscan -t ed25519 "+host+" | tee /etc/raftvip/register_known_hosts", "ssh-ed25519")
		must(t, m.Install(dir+"/operator", "/etc/raftvip/register_key", 0o600))
	}
	f.runAll("sed -i '/^raft {/a tiebreak ssh://vote@" + host + "' " + ownFile)
	f.says(lb1, joinCommand.FindString(f.says(lb2, "raftvip migrate", "next machine")), "survives the loss of either node")
	f.prints(lb1, "cat /root/state", "MASTER")
	f.prints(lb2, "cat /root/state", "BACKUP")
	f.prints(lb2, "raftvip status --check", "RAFTVIP OK")
	must(t, lb1.PowerOff())
	f.prints(lb2, "cat /root/state", "MASTER")
}
