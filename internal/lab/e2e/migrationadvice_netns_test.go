//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The tests in this file take their commands from what migrate and the packages print.

// advised returns the groups of a pattern that the output has to match.
func advised(t *testing.T, output, pattern string) []string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if found == nil {
		t.Fatalf("no %q in:\n%s", pattern, output)
	}
	return found[1:]
}

// migrateBoth returns what the master has printed, when the pair is healthy.
func (f *fleet) migrateBoth(flags string) string {
	f.t.Helper()
	next := advised(f.t, f.says(f.machines[1], "raftvip migrate "+flags, "next machine"), `(echo \S+ \| raftvip migrate .*)`)[0]
	said := f.says(f.machines[0], next, "The migration is complete")
	f.awaitHealthyPair()
	return said
}

func TestMigrationCaseOfAKeepalivedThatRunsAgain(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, _ := newPairFleet(t)
	f.startNamingHAProxy()
	for _, m := range f.machines {
		must(t, m.WriteFile("/root/role", "#!/bin/sh\nif [ $3 = MASTER ]; then systemctl start haproxy; else systemctl stop haproxy; fi\n", 0o755))
	}
	f.keepalivedPair(documentedVIP, "script_user root", "notify /root/role")
	f.startKeepalived(documentedVIP)
	f.migrateBoth("")
	f.awaitPageFrom(lb1)
	f.run(lb1, "rm /etc/systemd/system/keepalived.service.d/zz*; systemctl daemon-reload; systemctl enable --now keepalived")
	f.prints(lb1, "raftvip status", "stop and disable it")
	f.prints(lb1, "journalctl -u keepalived", "Entering MASTER STATE")
	f.awaitPageFrom(lb1)

	f.prints(lb1, "raftvip status", "run raftvip hook run right afterwards")
	f.servesThrough("the hint", 3*time.Second, func() {
		f.run(lb1, "systemctl disable --now keepalived; raftvip hook run")
		f.awaitHealthyPair()
		f.awaitPageFrom(lb1)
		f.keepsServing(lb1)
	})
}

// restartBothUnnoticed restarts raftvip on one machine after the other.
func (f *fleet) restartBothUnnoticed(vip netip.Addr) {
	f.t.Helper()
	f.unnoticed("the restarts", vip, func() {
		for _, m := range f.machines {
			f.run(m, "systemctl restart raftvip")
			f.awaitHealthyPair()
		}
	})
}

// The hook stops the web server, and records its state where a site would release a disk. The server needs a moment to stop.
func TestMigrationCaseOfAHookThatStopsAnEarlierService(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const role = `#!/bin/sh
if [ "$3" = MASTER ]; then
	systemctl start web
else
	[ "$3" != STOP ] || systemctl restart web # the advice covers a restart too
	systemctl stop web
	echo "$3 with web $(systemctl is-active web)" >>/run/released
fi
`
	for name, flags := range map[string]string{"pasted": "", "inherited": "--keep-name"} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			f.keepalivedPair(documentedVIP, "script_user root", "nopreempt", "notify /usr/local/bin/role")
			for _, m := range f.machines {
				must(t, m.WriteFile("/usr/local/bin/role", role, 0o755))
				must(t, m.WriteFile("/etc/web.cfg", "frontend web\nmode http\ntimeout client 5s\nbind :80\nhttp-request return status 200\n", 0o644))
				must(t, m.WriteFile("/etc/systemd/system/web.service", "[Service]\nExecStart=/usr/sbin/haproxy -db -n 100 -f /etc/web.cfg\nExecStop=/bin/sleep 0.3\n", 0o644))
				must(t, m.WriteFile("/etc/systemd/system/keepalived.service.d/site.conf", "[Unit]\nAfter=web.service time-sync.target\n", 0o644))
			}
			f.runAll("systemctl daemon-reload")
			f.startKeepalived(documentedVIP)
			f.followOrderingHints(f.migrateBoth(flags), "web.service")
			f.runAll("systemctl show --property After raftvip | grep -w time-sync.target")
			for _, m := range []*netlab.Machine{lb1, lb2} {
				f.waitOwner(documentedVIP, m)
				f.eventually("the client to connect", f.connectToWeb)
				f.unnoticed("the restart of "+m.Name, documentedVIP, func() {
					f.says(m, "rm -f /run/released && "+stopAndStart+" && touch /run/released && cat /run/released", "STOP with web inactive")
					f.awaitHealthyPair()
				})
			}
			f.eventually("the client to connect", f.connectToWeb)
		})
	}
}

func TestMigrationCaseOfAH(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "", "authentication {", "auth_type AH", "auth_pass lab", "}")
	f.runAll("sed -i 's/version 3/version 2/' " + keepalivedFile)
	f.startKeepalived(documentedVIP)
	f.unnoticed("the change to PASS and the migration", documentedVIP, func() {
		judge := get[*netlab.Prober](t)(f.lab.StartProber(netlab.ProberOptions{VIPs: []netip.Addr{documentedVIP}}))
		defer judge.Stop()
		said := f.says(lb2, "{ raftvip migrate; echo exit $?; }", "exit 9")
		steps := advised(t, said, `write "(.*?)" on both machines.*"(.*?)" on the backup, "(.*?)" on the master, and "(.*?)" on the backup`)
		f.runAll("sed -i 's/auth_type AH/" + steps[0] + "/' " + keepalivedFile)
		for i, m := range []*netlab.Machine{lb2, lb1, lb2} {
			f.run(m, steps[1+i])
		}
		time.Sleep(4 * time.Second) // a backup that hears no master takes over by then
		f.says(lb2, "raftvip migrate", "next machine")
		judge.Stop()
		netlab.MustHoldP1(t, judge)
		f.migrateBoth("")
	})
	f.restartBothUnnoticed(documentedVIP)
}

func TestMigrationCaseOfAMasterThatSendsFromTheAddress(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for _, network := range []string{"only IPv6", "a wider LAN"} {
		t.Run(network, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			vip, peer := documentedVIP, lb2.Host.Addr4(netlab.Front)
			f.runAll("ip -4 address flush scope global")
			if network == "only IPv6" {
				vip, peer = f.lab.VIP6(100), lb2.Host.Addr6(netlab.Front)
				f.runAll(fmt.Sprint("ip -6 route replace default via ", f.lab.Client(0).Addr6(netlab.Front)))
			} else {
				for _, m := range f.machines {
					f.run(m, fmt.Sprintf("ip address add %s/22 dev eth0 && ip route replace default via %s", m.Host.Addr4(netlab.Front), f.lab.Client(0).Addr4(netlab.Front)))
				}
			}
			f.keepalivedPair(vip, "")
			f.startKeepalived(vip)
			f.prints(lb1, "ip route get "+peer.String(), "src "+vip.String()+" ")
			f.unnoticed("the migration", vip, func() { f.migrateBoth("") })
			f.restartBothUnnoticed(vip)
		})
	}
}

func TestMigrationCaseOfInitAndOfRequiredServices(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	const app = "[Service]\nExecStart=/bin/sleep infinity\n"
	for path, text := range map[string]string{
		"static.service":                 app,
		"disabled.service":               app + "[Install]\nWantedBy=multi-user.target\n",
		"keepalived.service.d/site.conf": "[Unit]\nRequires=static.service disabled.service\n",
	} {
		must(t, lb2.WriteFile("/etc/systemd/system/"+path, text, 0o644))
	}
	f.run(lb2, "systemctl daemon-reload")
	f.startKeepalived(documentedVIP)
	for _, m := range f.machines {
		f.refuses(m, firstInit, "run: raftvip migrate --dry-run")
	}
	f.refuses(lb1, "raftvip init --vip 192.0.2.11/24", "choose an address")

	said := f.says(lb2, "raftvip migrate --force", "next machine")
	for _, hint := range regexp.MustCompile(`run: (systemctl .*)`).FindAllStringSubmatch(said, -1) {
		f.run(lb2, hint[1])
	}
	must(t, lb2.Shutdown(f.ctx))
	f.bootAgain(lb2)
	f.run(lb2, "systemctl start multi-user.target && systemctl is-active static && systemctl is-active disabled")
}

func TestMigrationCaseOfPurgingKeepalived(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, _, _ := newPairFleet(t)
	f.keepalivedPair(documentedVIP, "")
	f.startKeepalived(documentedVIP)
	before := advised(t, f.migrateBoth("--keep-name"), `Before you remove that package, .*run: (.*)`)[0]
	f.unnoticed("the purge", documentedVIP, func() {
		f.runAll(before + " && dpkg --purge keepalived && systemctl is-active raftvip")
	})
	f.restartBothUnnoticed(documentedVIP)
}

func TestMigrationCaseOfRemovingRaftvip(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for name, flags := range map[string]string{"blocked": "", "renamed": "--keep-name"} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newPairFleet(t)
			f.keepalivedPair(documentedVIP, "")
			f.startKeepalived(documentedVIP)
			f.migrateBoth(flags)
			f.unnoticed("a removal and the way back", documentedVIP, func() {
				undo := advised(t, f.run(lb2, dpkg.remove), `install it again, and run "(.*?)" on each machine`)[0]
				f.run(lb2, "! systemctl start keepalived && dpkg --install /tmp/raftvip.deb")
				f.run(lb2, undo)
				f.run(lb1, undo)
			})

			// The other way. The rpm's scriptlets run around the removal on lb2.
			f.waitOwner(documentedVIP, lb1)
			f.migrateBoth(flags)
			for _, scriptlet := range []string{"preun", "postun"} {
				f.distribute(repository+"/deploy/package/rpm/"+scriptlet, "/root/"+scriptlet)
			}
			if said := f.run(lb2, "sh /root/postun 1"); strings.TrimSpace(said) != "" {
				t.Errorf("an upgrade says: %s", said)
			}
			said := []string{f.run(lb1, dpkg.remove), f.run(lb2, "sh /root/preun 0 && "+dpkg.remove+" >/dev/null && sh /root/postun 0")}
			for i, m := range f.machines {
				f.run(m, advised(t, said[i], `then run .* on each: (.*)`)[0])
			}
			f.waitOwner(documentedVIP, lb1)
			f.costsAtMost(time.Second, "the restarts of keepalived", documentedVIP, func() {
				f.run(lb1, "systemctl is-enabled keepalived && systemctl restart keepalived")
				f.waitOwner(documentedVIP, lb2)
				f.waitOwner(documentedVIP, lb1)
				f.run(lb2, "systemctl is-enabled keepalived && systemctl restart keepalived")
			})
		})
	}
}
