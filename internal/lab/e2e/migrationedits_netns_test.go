//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	addsPassword = `sed -i '/^vrrp_instance/a authentication {\nauth_type PASS\nauth_pass lab\n}'`
	// isUntouched fails on a machine on which migrate has changed something.
	isUntouched = "systemctl is-active keepalived && ! systemctl is-active raftvip && test ! -e /etc/raftvip/migrated.conf"
)

// An unloadedEdit is a command that edits keepalived's file, and what migrate then says.
type unloadedEdit struct{ command, refusal string }

// refusesEdits makes each edit on one machine, and takes it back after the refusal.
func (f *fleet) refusesEdits(m *netlab.Machine, line string, edits ...unloadedEdit) {
	f.t.Helper()
	for _, edit := range edits {
		f.run(m, "cp "+keepalivedFile+" /root/loaded && "+edit.command+" "+keepalivedFile)
		f.refuses(m, line, edit.refusal)
		f.wantNoHook(edit.command)
		f.run(m, isUntouched+" && cp /root/loaded "+keepalivedFile)
	}
}

func TestMigrationCaseOfAnUnloadedEdit(t *testing.T) {
	t.Run("multicast", func(t *testing.T) {
		f, lb1, lb2 := newCountedPair(t, "")
		f.runAll("sed -i 's/version 3/version 2/; s/priority .*/priority 100/' " + keepalivedFile + " && ip link add eth7 type veth && ip address add 198.18.7.1/24 dev eth7")
		f.startMasterFirst(documentedVIP)
		added := Instance{Name: "VI_2", VRID: 52, Priority: 100, AdvertInt: "1", VIPs: []netip.Addr{readersVIP}, More: countedHooks}
		must(t, lb2.WriteFile("/root/added", added.Conf(), 0o644))
		f.inPlace("the refusals", f.webClients(documentedVIP, lb1), func() {
			f.refusesEdits(lb2, "raftvip migrate",
				unloadedEdit{addsPassword, "has no authentication"},
				unloadedEdit{"sed -i 's/virtual_router_id 51/virtual_router_id 61/'", "has virtual_router_id 51"},
				unloadedEdit{"sed -i 's/version 2/version 3/'", "has version 2"},
				unloadedEdit{"sed -i 's/advert_int 1/advert_int 2/'", "has advert_int 1"},
				unloadedEdit{"sed -i 's/192.0.2.10/192.0.2.99/'", "has the address 192.0.2.10"},
				unloadedEdit{"sed -i 's/interface eth0/interface eth7/'", "is on eth0"},
				unloadedEdit{`sed -i '/^vrrp_instance/a unicast_peer {\n192.0.2.11\n}'`, "goes to 224.0.0.18"},
				unloadedEdit{"sed -i 's/priority 100/priority 200/'", "would preempt 192.0.2.11"},
				unloadedEdit{"cat /root/added >>", "no machine advertises VI_2"})
			f.refusesEdits(lb2, "raftvip migrate --force", unloadedEdit{addsPassword, "has no authentication"})
			f.refusesEdits(lb2, "raftvip migrate --dry-run", unloadedEdit{addsPassword, "has no authentication"})
			next := f.migrateFirst(lb2)
			f.refusesEdits(lb1, next, unloadedEdit{addsPassword, "has no authentication"})
			f.says(lb1, next, "The migration is complete")
		})
	})
	t.Run("unicast with two families", func(t *testing.T) {
		f, lb1, lb2 := newCountedPair(t, "")
		vip6 := f.lab.VIP6(100)
		for i, m := range f.machines {
			peer := f.machines[1-i].Host
			lines := func(peer netip.Addr) []string {
				return append([]string{fmt.Sprintf("unicast_peer {\n%v\n}", peer)}, countedHooks...)
			}
			four := Instance{Name: "four", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", Version: 3, VIPs: []netip.Addr{documentedVIP}, More: lines(peer.Addr4(netlab.Front))}
			six := Instance{Name: "six", VRID: 51, Priority: 100 + 50*i, AdvertInt: "4", Version: 3, VIPs: []netip.Addr{vip6},
				More: append(lines(peer.Addr6(netlab.Front)), fmt.Sprint("unicast_src_ip ", m.Host.Addr6(netlab.Front)))}
			must(t, m.WriteFile(keepalivedFile, four.Conf()+six.Conf(), 0o644))
		}
		f.runAll("systemctl enable --now keepalived")
		f.waitOwner(documentedVIP, lb1)
		f.waitOwner(vip6, lb2)
		f.forgetHooks()
		f.refusesEdits(lb2, "raftvip migrate",
			unloadedEdit{"sed -i '/unicast_peer/,/}/d'", "goes to 192.0.2.12"},
			unloadedEdit{`sed -i 's/192.0.2.11/192.0.2.13/; /^vrrp_instance four/a check_unicast_src'`, "comes from 192.0.2.11"},
			unloadedEdit{fmt.Sprintf("sed -i 's/%v$/2001:db8::77/'", lb1.Host.Addr6(netlab.Front)), fmt.Sprint("goes to ", lb1.Host.Addr6(netlab.Front))})
		f.refusesEdits(lb1, "raftvip migrate",
			unloadedEdit{"sed -i '/^vrrp_instance six/,$s/virtual_router_id 51/virtual_router_id 61/'", "has virtual_router_id 51"},
			unloadedEdit{"sed -i 's/advert_int 4/advert_int 1/'", "has advert_int 4"})
		f.there(f.webClients(documentedVIP, lb1), "")
	})
	t.Run("from AH to PASS", func(t *testing.T) {
		f, _, lb2 := newCountedPair(t, "", "authentication {", "auth_type AH", "auth_pass lab", "}")
		f.runAll("sed -i 's/version 3/version 2/' " + keepalivedFile)
		f.startMasterFirst(documentedVIP)
		f.refusesEdits(lb2, "raftvip migrate --force", unloadedEdit{"sed -i 's/auth_type AH/auth_type PASS/'", "has auth_type AH"}, unloadedEdit{"true", "has auth_type AH"})
	})
}

// The master reloads an edit after migrate has verified its advertisements.
func TestMigrationCaseOfASecondMaster(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	f.startMasterFirst(documentedVIP)
	f.tells(lb2, signalAt("raftvip migrate", "starting raftvip beside", "STOP"))
	f.run(lb1, "sed -i 's/virtual_router_id 51/virtual_router_id 61/' "+keepalivedFile+" && systemctl reload keepalived")
	f.prints(lb2, "ip address", documentedVIP.String()+"/")
	f.run(lb2, "kill -CONT $(pgrep -xf 'raftvip migrate')")
	f.prints(lb2, "cat /root/said", "192.0.2.11 are both VRRP masters")
	f.refuses(lb2, "raftvip migrate", "192.0.2.11 are both VRRP masters")
}

// The master has just lost power. A unicast advertisement to it never leaves the survivor.
func TestMigrationCaseOfASurvivor(t *testing.T) {
	for name, lines := range map[string]string{"multicast": "", "unicast": "unicast_peer {\n192.0.2.11\n192.0.2.12\n}"} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newCountedPair(t, "", lines)
			f.startMasterFirst(documentedVIP)
			must(t, lb1.PowerOff())
			must(t, f.lab.LinkDown(lb1.Host))
			f.says(lb2, "raftvip migrate --dry-run", "nothing was changed")
			f.awaitPageFrom(lb2)
			f.run(lb2, "ip neighbour flush dev eth0")
			f.says(lb2, "raftvip migrate --force", "next machine")
			f.awaitPageFrom(lb2)
		})
	}
}
