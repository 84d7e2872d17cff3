package e2e

import "github.com/raftvip/raftvip/internal/testutil/netlab"

// At redHatSite, keepalived's sample check works because sh is bash, and udev makes rp_filter strict on each new interface.
var redHatSite = &siteKind{name: "like Red Hat", isRedHat: true, file: guideWith(func(f *vrrpFile) {
	f.check, f.instances[0].lines = "</dev/tcp/127.0.0.1/80", "use_vmac"
})}

const redHatSysctls = `net.ipv4.conf.default.rp_filter = 1
net.ipv4.conf.*.rp_filter = 1
-net.ipv4.conf.all.rp_filter
`

// resembleRedHat changes a machine in the three points. udev keeps only systemd's rules for network
// interfaces, because all other devices belong to the machine that runs the lab.
func (w *week) resembleRedHat(m *netlab.Machine) {
	must(w.t, m.WriteFile("/etc/sysctl.d/50-redhat.conf", redHatSysctls, 0o644))
	if w.manager == byKeepalived { // udev overwrites keepalived's setting too, and a control that serves nobody would excuse every outage
		must(w.t, m.WriteFile("/etc/sysctl.d/60-keepalived.conf", "net.ipv4.conf.vrrp/51.rp_filter = 0\n", 0o644))
	}
	w.run(m, `set -e
		command -v udevadm || { echo "udev is not installed: make setup FOR=nightly" >&2; exit 1; }
		ln -sf bash /bin/sh
		/lib/systemd/systemd-sysctl --prefix=/net/ipv4/conf
		rules=$(grep 'SUBSYSTEM=="net"' /lib/udev/rules.d/99-systemd.rules)
		rm -f /lib/udev/rules.d/* /etc/udev/rules.d/*
		echo "$rules" >/lib/udev/rules.d/99-systemd.rules
		rm /etc/systemd/system/systemd-udevd*
		systemctl daemon-reload
		systemctl start systemd-udevd

		# Without this effect of udev, the site would prove nothing.
		sysctl -w net.ipv4.conf.eth0.rp_filter=0
		udevadm trigger --action=add --settle /sys/class/net/eth0
		grep 1 /proc/sys/net/ipv4/conf/eth0/rp_filter`)
}
