//go:build nightly

package e2e

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// keepalivedPair writes the files of a pair whose master is lb1. globals are lines of global_defs.
func (f *fleet) keepalivedPair(vip netip.Addr, globals string, more ...string) {
	for i, m := range f.machines {
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", Version: 3, VIPs: []netip.Addr{vip}, More: more}
		must(f.t, m.WriteFile(keepalivedFile, "global_defs {\n"+globals+"\n}\n"+in.Conf(), 0o644))
	}
}

// startKeepalived returns when lb1 is the master and lb2 runs.
func (f *fleet) startKeepalived(vip netip.Addr) {
	for _, m := range f.machines {
		f.run(m, "systemctl enable --now keepalived")
		f.prints(f.machines[0], "ip address", vip.String()+"/")
	}
}

// refuses runs a line that has to fail and to print all texts.
func (f *fleet) refuses(m *netlab.Machine, line string, texts ...string) {
	f.t.Helper()
	o := get[netlab.Output](f.t)(m.Run(f.ctx, line))
	f.t.Logf("%s# %s\n%s%s", m.Name, line, o.Stdout, o.Stderr)
	for _, text := range texts {
		if o.Code == 0 || !strings.Contains(o.Stdout+o.Stderr, text) {
			f.t.Errorf("%s# %s: want a refusal with %q", m.Name, line, text)
		}
	}
}

// A frame from the virtual MAC address of a machine that is not the master costs up to one advert_int.
func TestMigrationCaseOfAVirtualMAC(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for _, family := range []string{"IPv4", "IPv6"} {
		t.Run(family, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			vip, toKeepalived := documentedVIP, virtualMACGap
			if family == "IPv6" {
				// The kernel reports the removal of the address by MLD, after keepalived's announcements.
				vip, toKeepalived = f.lab.VIP6(100), time.Second+virtualMACGap
			}
			f.keepalivedPair(vip, "", "use_vmac")
			f.startKeepalived(vip)
			time.Sleep(time.Second) // keepalived's new interface on lb2 may have turned the switch
			step := func(most time.Duration, what string, m *netlab.Machine, line string, master *netlab.Machine) (out string) {
				f.costsAtMost(most, what, vip, func() {
					out = f.run(m, line)
					f.prints(master, "ip address", vip.String()+"/")
					time.Sleep(1500 * time.Millisecond)
				})
				return out
			}
			out := step(virtualMACGap, "migrate on the backup", lb2, "raftvip migrate", lb1)
			step(virtualMACGap, "migrate on the master", lb1, joinCommand.FindString(out), lb1)
			f.prints(lb1, "raftvip status", "healthy")
			step(toKeepalived, "the first undo", lb1, "raftvip migrate --undo", lb1)
			step(virtualMACGap, "the second undo", lb2, "raftvip migrate --undo", lb1)
		})
	}
}

// systemd does what the warnings of migrate say. keepalived has another process name meanwhile.
func TestMigrationCaseOfTiedUnitsAndProcessName(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "process_name lb_main\nvrrp_process_name lb_vrrp")
	for unit, tie := range map[string]string{"needs": "Requires=", "bound": "BindsTo=", "part": "PartOf=", "wants": "Wants=", "proxy": "Before="} {
		if unit != "proxy" {
			tie = "After=keepalived.service\n" + tie
		}
		must(t, lb2.WriteFile("/etc/systemd/system/"+unit+".service",
			"[Unit]\n"+tie+"keepalived.service\n[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n", 0o644))
	}
	must(t, lb2.WriteFile("/etc/systemd/system/keepalived.service.d/proxy.conf", "[Unit]\nBindsTo=proxy.service\n", 0o644))
	f.run(lb2, "systemctl daemon-reload")
	f.startKeepalived(documentedVIP)
	f.run(lb2, "systemctl enable --now needs bound part wants proxy")
	f.runAll("pgrep -x lb_main && pgrep -x lb_vrrp && ! pgrep -x keepalived")

	f.unnoticed("the migration", documentedVIP, func() {
		f.run(lb1, "cp "+ownFile+" /root/own && cp "+keepalivedFile+" "+ownFile+" && raftvip init --force && systemctl start raftvip")
		f.prints(lb1, "raftvip status", "keepalived.service is running on this machine and manages 192.0.2.10")
		f.run(lb1, "systemctl stop raftvip && mv /var/lib/raftvip /root/ && cp /root/own "+ownFile)

		f.prints(lb2, "raftvip migrate --dry-run", "needs.service requires keepalived.service")
		f.refuses(lb2, "raftvip migrate", "keepalived.service is tied to bound.service, needs.service, part.service, proxy.service; nothing was changed",
			"raftvip service track proxy.service")
		f.run(lb2, "for unit in keepalived needs bound part; do systemctl is-active $unit || exit; done")
		f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate --force")))
		f.waitOwner(documentedVIP, lb1)
	})
	f.run(lb2, "! systemctl is-active needs bound part && ! systemctl start needs && ! systemctl start bound && systemctl is-active wants && systemctl is-active proxy")
	f.unnoticed("the way back", documentedVIP, func() {
		for _, m := range []*netlab.Machine{lb2, lb1} {
			f.run(m, "raftvip migrate --undo")
		}
	})
	f.run(lb2, "for unit in keepalived needs bound part; do systemctl is-active $unit || exit; done")
}

// The container has its own /etc/keepalived, which the sandbox of raftvip's unit hides from the daemon.
func TestMigrationCaseOfAContainer(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, _ := newPairFleet(t)
	f.withPodman()
	f.keepalivedPair(documentedVIP, "")
	f.run(lb1, `mkdir -p /srv/root/etc/keepalived /srv/root/run /srv/root/tmp && cp -a /bin /sbin /lib /lib64 /srv/root/ && cp -a /etc/passwd /etc/group /srv/root/etc/ &&
		cp `+keepalivedFile+` `+ownFile+` && mv `+keepalivedFile+` /srv/root/etc/keepalived/instance.conf &&
		echo include /etc/keepalived/instance.conf >/srv/root`+keepalivedFile+` && echo >`+keepalivedFile+` &&
		podman run --detach --name vrrp --network host --security-opt seccomp=unconfined --cap-add NET_ADMIN,NET_RAW -v /usr:/usr:ro --rootfs /srv/root /usr/sbin/keepalived -nl`)
	f.waitOwner(documentedVIP, lb1)
	f.unnoticed("a start beside the container", documentedVIP, func() {
		f.refuses(lb1, "raftvip migrate", "runs in a container", "By hand")
		f.run(lb1, "raftvip init --force && systemctl start raftvip")
		f.prints(lb1, "raftvip status", "keepalived is running on this machine and manages 192.0.2.10")
	})
	f.run(lb1, "podman stop vrrp")
	f.waitVoters(lb1, "raftvip", 1)
	f.waitOwner(documentedVIP, lb1)
}

// The guard of these machines gives an address a lifetime, so dnsmasq names the prefix, as the manual advises.
func TestMigrationCaseOfARouterWithDnsmasq(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	client := f.lab.Client(0)
	f.keepalivedPair(netip.MustParseAddr("2001:db8:7::1"), "")
	f.runAll("sysctl -w net.ipv6.conf.all.forwarding=1 && sed -i -E 's,(2001:db8:7::1)(/[0-9]+)?,\\1/64,' " + keepalivedFile)
	f.startKeepalived(netip.MustParseAddr("2001:db8:7::1"))
	f.run(lb1, joinCommand.FindString(f.run(lb2, "raftvip migrate")))
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
	exec1(t, client, "sysctl", "-w", "net.ipv6.conf.eth0.accept_ra=2", "net.ipv6.conf.eth0.autoconf=1")
	f.runAll("systemd-run dnsmasq --no-daemon --conf-file=/dev/null --port=0 --leasefile-ro --interface=eth0 --enable-ra --dhcp-range=2001:db8:7::,ra-only")
	learns := func() {
		t.Helper()
		var out string
		f.eventually("the client to have an address", func() error {
			if out = exec1(t, client, "ip", "-6", "address", "show", "to", "2001:db8:7::/64", "-deprecated"); out == "" {
				return errors.New("it has none")
			}
			return nil
		})
		lastsLong(t, out)
	}
	learns()
	f.run(lb1, "raftvip drain")
	exec1(t, client, "ip", "-6", "address", "flush", "to", "2001:db8:7::/64")
	learns()
}
