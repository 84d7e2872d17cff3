package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	hapeeFile = "/etc/hapee-extras/hapee-vrrp.cfg"
	// hapeeUnit runs keepalived under the module's name, with the module's options.
	hapeeUnit = `[Service]
Type=forking
RuntimeDirectory=hapee-extras
PIDFile=/run/hapee-extras/hapee-vrrp.pid
ExecStart=/usr/local/sbin/hapee-vrrp -D -f ` + hapeeFile + ` -p /var/run/hapee-extras/hapee-vrrp.pid
[Install]
WantedBy=multi-user.target
`
	startBalancer = "systemd-run --unit hapee-lb /usr/local/bin/hapee-lb infinity"
	dropMulticast = "nft 'table inet cloud { chain in { type filter hook input priority 0; meta pkttype multicast drop; meta l4proto 112 drop; }; }'"
)

// TestHapeeGuide follows docs/hapee.md on two machines with the files that the module ships: first
// from the running module, and then the module's own guide on a network without multicast.
func TestHapeeGuide(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	vip := netip.MustParseAddr("192.0.2.50")
	for _, m := range f.machines {
		shipped := string(get[[]byte](t)(os.ReadFile(examples + "hapee-" + m.Name + ".cfg")))
		must(t, m.WriteFile(hapeeFile, strings.ReplaceAll(shipped, "10.99.0.", "192.0.2."), 0o644))
		must(t, m.WriteFile("/usr/lib/systemd/system/hapee-extras-vrrp.service", hapeeUnit, 0o644))
	}
	f.runAll("cp /usr/sbin/keepalived /usr/local/sbin/hapee-vrrp && cp /bin/sleep /usr/local/bin/hapee-lb && cp /bin/sleep /usr/local/bin/sshd && " +
		"systemd-run /usr/local/bin/sshd infinity && " + startBalancer + " && systemctl enable --now hapee-extras-vrrp && md5sum " + hapeeFile + " >/root/file")
	f.waitOwner(vip, lb1)
	// active waits until a node alone answers, and systemctl shows what the guide's reader looks for.
	active := func(m *netlab.Machine, priority int) {
		t.Helper()
		f.waitOwner(vip, m)
		f.waitOwner(vip.Next(), m)
		for _, text := range []string{
			"active (running)", "(vrrp_1) Entering MASTER STATE",
			fmt.Sprintf(`Status: "vrrp_1 MASTER, priority %d, announced 192.0.2.50 on eth0 and 1 more"`, priority),
		} {
			f.prints(m, "systemctl status hapee-extras-vrrp --no-pager --lines 100", text)
		}
	}
	setPriority := func(m *netlab.Machine, priority int, verb string) {
		f.run(m, fmt.Sprintf("sed -i 's/priority [0-9]*/priority %d/' %s && systemctl %s hapee-extras-vrrp", priority, hapeeFile, verb))
	}
	g := f.guide("docs/hapee.md")
	f.unnoticed("the migration", vip, func() {
		g.next()
		active(lb1, 107)
	})
	f.runAll("! pgrep hapee-vrrp && " + dropMulticast)
	setPriority(lb1, 101, "restart") // a migrated node starts without VRRP
	active(lb1, 107)
	f.run(lb1, "dpkg --purge raftvip")
	f.run(lb2, "raftvip migrate --undo --force && pgrep hapee-vrrp && systemctl disable --now hapee-extras-vrrp && dpkg --purge raftvip")
	f.runAll("md5sum --check /root/file")

	f.installPatient()
	g.next()
	active(lb1, 107)
	f.run(lb1, "systemctl reload hapee-extras-vrrp") // the Status line stays
	active(lb1, 107)
	// The manual failover, and the way back.
	setPriority(lb1, 90, "restart")
	active(lb2, 106)
	setPriority(lb1, 101, "restart")
	active(lb1, 107)
	// The three triggers.
	f.run(lb1, "systemctl stop hapee-lb")
	active(lb2, 106)
	f.run(lb1, startBalancer)
	active(lb1, 107)
	setPriority(lb2, 110, "reload")
	active(lb2, 116)
	f.runAll("raftvip config diff") // a node's own priority is no drift
	f.prints(lb1, "raftvip status", "healthy")
	must(t, lb2.PowerOff())
	active(lb1, 107)
}
