package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	keepalivedFile = "/etc/keepalived/keepalived.conf"
	ownFile        = "/etc/raftvip/raftvip.conf"
	// virtualMACGap allows for the interface that is made anew when VRRP is turned on or off.
	virtualMACGap = 150 * time.Millisecond
)

// newPairFleet boots two machines with a gateway and the package.
func newPairFleet(t *testing.T) (f *fleet, lb1, lb2 *netlab.Machine) {
	f = newFleet(t, 2)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.installPatient()
	return f, f.machines[0], f.machines[1]
}

// installPatient installs the package, with a timeout that a busy machine does not exceed.
func (f *fleet) installPatient() {
	f.install()
	f.runAll("sed -i '/^raft {/a heartbeat_timeout 1500ms' " + ownFile)
}

func (f *fleet) runAll(line string) {
	f.t.Helper()
	for _, m := range f.machines {
		f.run(m, line)
	}
}

// prints waits until the output of a line has a text, whatever its exit code.
func (f *fleet) prints(m *netlab.Machine, line, text string) {
	f.t.Helper()
	f.eventually(m.Name+"# "+line, func() error {
		_, err := m.Must(f.ctx, "out=$({ "+line+"; } 2>&1); echo \"$out\"; echo \"$out\" | grep -qF -- '"+text+"'")
		return err
	})
}

// unnoticed fails the test if a client notices more than planned moves during the steps. A backup
// with priority 100 takes 0.6 s to follow a master that resigns.
func (f *fleet) unnoticed(what string, vip netip.Addr, steps func()) {
	f.t.Helper()
	f.costsAtMost(500*time.Millisecond, what, vip, steps)
}

func (f *fleet) costsAtMost(most time.Duration, what string, vip netip.Addr, steps func()) {
	f.t.Helper()
	client := get[*netlab.Client](f.t)(f.lab.Client(0).StartClient(netlab.ClientOptions{VIP: vip, Interval: 5 * time.Millisecond, AnswerWithin: time.Second}))
	defer client.Stop()
	control := netlab.StartControl(0)
	defer control.Stop()
	steps()
	time.Sleep(time.Second) // until the last requests of the steps are overdue
	client.Stop()
	f.t.Logf("client during %s: %+v, outages %v, longest stall %v", what, client.Stats(), client.Outages(0), control.Max())
	if gap := client.Gap(); gap > most+4*control.Max() {
		f.t.Errorf("%s cost the client %v", what, gap)
	}
}

// becameMaster checks how often each machine has run its hook for MASTER since the last call, each time with the address.
func (f *fleet) becameMaster(during string, times ...int) {
	f.t.Helper()
	for i, m := range f.machines {
		f.eventually(fmt.Sprintf("%d hooks for MASTER on %s during %s", times[i], m.Name, during), func() error {
			states := f.run(m, "touch /root/states; cat /root/states")
			if strings.Count(states, "MASTER") != times[i] || strings.Contains(states, "MASTER 0") || strings.Contains(states, "FAULT") {
				return fmt.Errorf("its hooks: %q", states)
			}
			return nil
		})
		f.run(m, "rm /root/states")
	}
}

// TestMigrationGuide follows the page on a running keepalived pair, with the slips of a new user.
func TestMigrationGuide(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	for i, m := range f.machines {
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", Version: 2, VIPs: []netip.Addr{documentedVIP},
			More: []string{"authentication {", "auth_type PASS", "auth_pass secret", "}", `notify "/root/hook"`}}
		must(t, m.WriteFile("/root/hook", "#!/bin/sh\necho $3 $(ip -o address | grep -c "+documentedVIP.String()+"/) >>/root/states\n", 0o755))
		must(t, m.WriteFile(keepalivedFile, in.Conf()+"include lvs*.conf\n", 0o644))
	}
	const listFiles = "find /etc/keepalived /etc/raftvip /etc/default /etc/systemd/system -type f | sort | xargs md5sum"
	f.runAll("touch /root/empty && systemctl enable --now keepalived && " + listFiles + " >/root/files")
	f.waitOwner(documentedVIP, lb1)
	f.becameMaster("the start of keepalived", 1, 0)
	g := f.guide("docs/migration.md")

	f.unnoticed("a start beside keepalived", documentedVIP, func() {
		f.run(lb1, "cp "+ownFile+" /root/own && cp "+keepalivedFile+" "+ownFile+" && raftvip init --force && systemctl start raftvip")
		f.prints(lb1, "raftvip status | head -1", "keepalived.service is running on this machine and manages 192.0.2.10")
		f.prints(lb1, "raftvip migrate", "run: raftvip reset")
		f.run(lb1, "raftvip reset --yes && cp /root/own "+ownFile+" && systemctl start raftvip")
		f.prints(lb1, "raftvip migrate", "on the backup first")
	})
	f.unnoticed("the migration", documentedVIP, func() {
		g.next()
		f.run(lb2, listFiles+" | diff - /root/files")
		g.next()
		f.waitOwner(documentedVIP, lb1)
		f.prints(lb2, "raftvip status", "run: raftvip migrate")
		f.prints(lb2, "raftvip status --verbose", "here      VRRP backup")
		token, _, _ := strings.Cut(g.token, "+")
		f.prints(lb1, "echo "+token+"+00000000+: | raftvip migrate lb2 --token-file -", "the files here and on lb2 differ")
		g.next()
		f.waitOwner(documentedVIP, lb1)
		f.prints(lb2, "raftvip status", "healthy")
		f.prints(lb2, "raftvip tiebreak show --json", `"mode": "lan"`)
		f.runAll("md5sum --check /root/files && raftvip config diff && ! raftvip status --json | grep hybrid")
		f.run(lb1, "! systemctl is-enabled keepalived && ! systemctl start keepalived && ! systemctl is-active keepalived")
	})
	f.becameMaster("the migration", 0, 0)
	f.unnoticed("changes on the standby", documentedVIP, func() {
		f.run(lb2, "sed -i s/192.0.2.10/192.0.2.100/ "+keepalivedFile+" && systemctl reload raftvip")
		f.prints(lb2, "raftvip status", "pending: the cluster keeps 192.0.2.10,")
		f.run(lb1, "raftvip reload")
		f.run(lb2, "sed -i s/192.0.2.100/192.0.2.10/ "+keepalivedFile+" && raftvip reload")
	})
	const isAsBefore = listFiles + " | diff - /root/files && systemctl is-enabled keepalived && ! systemctl is-enabled raftvip && pgrep -a keepalived | grep -ve --check"
	f.unnoticed("the way back", documentedVIP, func() {
		g.next()
		f.waitOwner(documentedVIP, lb1)
		f.runAll(isAsBefore)
	})
	f.becameMaster("the way back", 0, 0)
	f.prints(lb1, "raftvip status", "keepalived runs on this machine")

	// A virtual server needs a move. keepalived must not see it, because the kernel may lack IPVS.
	// With nothing to run, keepalived does not report readiness.
	for _, m := range f.machines {
		must(t, m.WriteFile("/etc/keepalived/lvs.conf", "virtual_server 192.0.2.10 3306 {\n}\n", 0o644))
		must(t, m.WriteFile("/etc/systemd/system/keepalived.service.d/no-ipvs.conf", "[Service]\nType=exec\nBindReadOnlyPaths=/root/empty:/etc/keepalived/lvs.conf\n", 0o644))
	}
	f.runAll("systemctl daemon-reload && " + listFiles + " >/root/files")
	f.unnoticed("the migration with a virtual server", documentedVIP, func() {
		f.prints(lb2, "raftvip migrate --force", "add --allow-move")
		f.runAll(isAsBefore)
		f.run(lb1, nextLine(f.run(lb2, "raftvip migrate --allow-move")))
		f.waitOwner(documentedVIP, lb1)
		f.run(lb2, "systemctl is-enabled keepalived && pgrep -a keepalived | grep -e --check && systemctl stop keepalived")
		for _, command := range []string{"check-config", "status", "doctor"} {
			f.prints(lb2, "raftvip "+command+" 2>/dev/null | head -1", "nothing balances or checks the virtual_server")
		}
		f.run(lb2, "systemctl start keepalived")
	})
	f.becameMaster("the migration with a virtual server", 1, 1)
	f.unnoticed("the way back with a virtual server", documentedVIP, func() {
		f.prints(lb2, "raftvip migrate --undo", "add --allow-move")
		f.run(lb2, "raftvip migrate --undo --allow-move")
		f.run(lb1, "raftvip migrate --undo --allow-move")
		f.waitOwner(documentedVIP, lb1)
		f.runAll(isAsBefore)
	})
	f.becameMaster("the way back with a virtual server", 1, 1)

	// Again with nopreempt, and back in the other order. The last step is a VRRP failover.
	f.runAll("sed -i '/^vrrp_instance/a nopreempt' " + keepalivedFile + " && systemctl reload keepalived")
	f.unnoticed("the migration with nopreempt", documentedVIP, func() {
		f.run(lb1, nextLine(f.run(lb2, "raftvip migrate --allow-move")))
		f.waitOwner(documentedVIP, lb2)
		f.run(lb1, "raftvip migrate --undo --allow-move")
	})
	f.becameMaster("the migration with nopreempt", 0, 1)
	f.run(lb2, "raftvip migrate --undo --allow-move")
	f.waitOwner(documentedVIP, lb1)

	// And with use_vmac, whose interface is made anew when VRRP is turned on or off.
	f.runAll("systemctl stop keepalived && rm /etc/keepalived/lvs.conf /etc/systemd/system/keepalived.service.d/* && systemctl daemon-reload && " +
		"sed -i '/^vrrp_instance/a use_vmac' " + keepalivedFile)
	for _, m := range f.machines {
		f.run(m, "rm -f /root/states && systemctl start keepalived")
		f.prints(lb1, "ip address", documentedVIP.String()+"/")
	}
	f.becameMaster("the start of keepalived", 1, 0)
	f.prints(lb2, "ip -o link show up", "vrrp.51")
	time.Sleep(time.Second) // keepalived's new interface may have turned the switch to lb2
	f.costsAtMost(virtualMACGap, "the migration with use_vmac", documentedVIP, func() {
		f.run(lb1, nextLine(f.run(lb2, "raftvip migrate --allow-move")))
		f.prints(lb2, "ip address", documentedVIP.String()+"/")
	})
	f.costsAtMost(virtualMACGap, "the way back with use_vmac", documentedVIP, func() { f.run(lb1, "raftvip migrate --undo --allow-move") })
	f.becameMaster("the migration with use_vmac", 0, 1)
	f.run(lb2, "raftvip migrate --undo --allow-move")
	f.prints(lb1, "ip address", documentedVIP.String()+"/")
	f.runAll("sed -i '/^use_vmac/d' " + keepalivedFile)

	// From vrrp only to a cluster, as the hint says. raftvip's file is a link, which a purge must not follow.
	f.runAll("systemctl stop keepalived && sed -i '/^vrrp_instance/a vrrp only' " + keepalivedFile + " && ln -sf " + keepalivedFile + " " + ownFile + " && systemctl start raftvip")
	f.runAll("sed -i '/^vrrp only/d' " + keepalivedFile)
	f.prints(lb1, "raftvip reload", `run "systemctl stop raftvip" on each; then run "raftvip init --now" on one`)
	f.runAll("systemctl stop raftvip")
	f.found(f.machines, "")
	f.waitOwner(documentedVIP, lb1, lb2)
	f.run(lb2, "dpkg --remove raftvip && dpkg --install /tmp/raftvip.deb && test -L "+ownFile)
	f.run(lb2, "dpkg --purge raftvip && grep vrrp_instance "+keepalivedFile)
}
