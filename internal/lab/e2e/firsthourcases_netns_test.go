//go:build nightly

package e2e

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// powerCycle boots a machine again, with the sysctls of its files.
func (f *fleet) powerCycle(m *netlab.Machine) {
	f.t.Helper()
	f.run(m, "rm -f /etc/systemd/system/systemd-sysctl.service") // unmasks it
	must(f.t, m.LosePower())
	f.bootAgain(m)
}

func (f *fleet) bootAgain(m *netlab.Machine) {
	f.t.Helper()
	must(f.t, m.PowerOn(f.ctx, func() {
		exec1(f.t, m.Host, "ip", "route", "replace", "default", "via", f.lab.Client(0).Addr4(netlab.Front).String())
	}))
}

// installInside installs Debian packages only in the machines. On the host, a firewall or Docker would start at the next boot.
func (f *fleet) installInside(name string) {
	dir := f.t.TempDir()
	get[string](f.t)(shell(f.ctx, dir, `apt-get download -q $(apt-get install -s --reinstall --no-install-recommends `+name+` | awk '/^Inst/ { print $2 }')`))
	for _, deb := range get[[]os.DirEntry](f.t)(os.ReadDir(dir)) {
		f.distribute(filepath.Join(dir, deb.Name()), "/tmp/packages/"+deb.Name())
	}
	f.runAll("systemctl unmask dbus.service dbus.socket && systemctl start dbus && DEBIAN_FRONTEND=noninteractive dpkg --install /tmp/packages/*")
}

func TestFirstHourCaseOfAFirewall(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for name, enable := range map[string]string{
		"ufw":       "ufw --force enable && { [ $(hostname) = lb1 ] || ufw deny 7355/tcp; }",
		"firewalld": "systemctl enable --now firewalld && { [ $(hostname) = lb1 ] || firewall-cmd --permanent --zone=dmz --add-source=192.0.2.0/24; } && firewall-cmd --reload && firewall-cmd --add-port=99/tcp",
	} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			f.installInside(name)
			f.runAll(enable)
			f.says(lb1, firstInit, "no node can join")
			join := f.joinLine(lb1)
			f.refuses(lb2, join, "raftvip doctor --all on that machine")
			f.run(lb1, f.hinted(lb1, "raftvip doctor", "to open raftvip's port"))
			f.run(lb2, f.hinted(lb2, join, "lb1 cannot connect to lb2"))
			f.says(lb2, join, "survives the loss of either node")
			if name == "firewalld" {
				f.runAll("firewall-cmd --query-port=99/tcp")
			}
			f.powerCycle(lb2)
			f.run(lb2, "systemctl is-active "+name)
			f.awaitHealthyPair()
			f.wantNoWordOfVRRP(lb1)
		})
	}
}

func TestFirstHourCaseOfAnOlderCluster(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	previous := get[string](t)(previousRelease())
	f, lb1, lb2 := newPairFleet(t)
	must(t, lb1.Install(previous, "/usr/sbin/raftvip", 0o755))
	f.run(lb1, firstInit)
	f.run(lb2, closeWithNftables)
	join := f.joinLine(lb1)
	f.run(lb2, f.hinted(lb2, join, "nothing was changed")+" && "+join)
	f.awaitHealthyPair()
	f.says(lb2, "raftvip reset --yes", "no longer a member")
}

func TestFirstHourCaseOfAMigrationBehindAFirewall(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	for i, m := range f.machines {
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", Version: 2, VIPs: []netip.Addr{documentedVIP}}
		must(t, m.WriteFile(keepalivedFile, in.Conf(), 0o644))
	}
	f.runAll(closeWithNftables + " && nft insert rule inet filter input ip protocol vrrp accept && systemctl enable --now keepalived")
	f.waitOwner(documentedVIP, lb1)
	line := "raftvip migrate"
	for _, m := range []*netlab.Machine{lb2, lb1} {
		open := f.hinted(m, line, "nothing was changed")
		f.run(m, "systemctl is-active keepalived && ! test -e /var/lib/raftvip/node.json")
		line = joinCommand.FindString(f.run(m, open+" && "+line))
	}
	f.awaitHealthyPair()
	f.says(lb1, "raftvip reset --yes", "migrate --undo --force")
	f.run(lb2, "raftvip reset --yes --force")
	f.runAll("raftvip migrate --undo --force")
	f.waitOwner(documentedVIP, lb1)
}

func TestFirstHourCaseOfHAProxyOnTheVirtualAddress(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.runAll(`printf 'frontend web\n bind 192.0.2.10:80\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg`)
	f.run(lb1, "! systemctl start haproxy")
	f.prints(lb1, "systemctl is-active haproxy", "failed")
	f.says(lb1, firstInit+" --service haproxy", "without ip_nonlocal_bind")
	f.run(lb1, "sysctl -w net.ipv4.ip_nonlocal_bind=1 && systemctl reset-failed && systemctl enable --now haproxy")
	f.run(lb2, f.joinLine(lb1))
	f.run(lb2, "! systemctl start haproxy")
	f.run(lb2, f.hinted(lb1, "raftvip status", "cannot listen on 192.0.2.10:80"))
	f.awaitHealthyPair()
	f.run(lb1, f.hinted(lb2, "raftvip doctor | grep sysctl", "only until the next boot"))
	for _, m := range f.machines {
		f.powerCycle(m)
		f.awaitHealthyPair()
	}
	f.run(lb1, "raftvip reset --yes && ! ls /etc/systemd/system/*/raftvip* && systemctl is-active haproxy")
	exec1(t, f.lab.Client(0), "curl", "--fail", "--noproxy", "*", "http://192.0.2.10/")
}

func TestFirstHourCaseOfAResetInTrouble(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.run(lb1, firstInit)
	rejoin := func() {
		f.run(lb2, f.joinLine(lb1))
		f.awaitHealthyPair()
	}
	rejoin()
	f.run(lb2, "raftvip leave && raftvip reset --yes")
	rejoin()
	f.run(lb1, "raftvip node remove lb2")
	f.run(lb2, "raftvip reset --yes")
	rejoin()
	f.run(lb2, "systemctl stop raftvip")
	f.prints(lb1, "raftvip status", "lb1 serves 192.0.2.10; raftvip was stopped on lb2")
	f.run(lb1, f.hinted(lb2, "raftvip reset --yes", "still lists lb2"))
	rejoin()

	must(t, lb1.LosePower())
	f.waitOwner(documentedVIP, lb2)
	force := f.hinted(lb2, "raftvip reset --yes", "nothing was reset")
	f.waitOwner(documentedVIP, lb2)
	f.says(lb2, "rm -r /var/lib/raftvip/reset-* && "+force+" --yes", "ready for raftvip init")
	f.run(lb2, "! ip address | grep -F 192.0.2.10/")

	// The backup restores the cluster, here for a daemon outside systemd.
	f.run(lb2, "raftvip recover --i-know lb2 --from-backup /var/lib/raftvip/reset-*/state.backup && systemd-run --unit by-hand raftvip run")
	f.waitOwner(documentedVIP, lb2)
	f.run(lb2, force+" --yes && ! ip address | grep -F 192.0.2.10/")
	f.prints(lb2, "systemctl is-active by-hand", "inactive")
}

func TestFirstHourCaseOfASharedWitnessBehindAFirewall(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.run(lb1, firstInit)
	f.run(lb2, closeWithNftables+" && systemctl enable --now raftvip-witness")
	join := strings.Replace(joinCommand.FindString(f.joinLine(lb1)), "raftvip join", "raftvip witness add", 1)
	f.refuses(lb2, join, "lb1 cannot connect to lb2", "raftvip doctor --all")
	f.run(lb2, f.hinted(lb2, "raftvip doctor --all", "to open raftvip's port")+" && "+join)
	f.waitVoters(lb1, "raftvip", 2)
}
