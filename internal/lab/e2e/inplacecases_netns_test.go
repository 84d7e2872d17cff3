//go:build nightly

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// newDefaultRestartSite has the default timeout, and no other fault may meet it on a busy machine.
func newDefaultRestartSite(t *testing.T) restartSite {
	return newRestartSite(t, "guard auto", func(s restartSite) { s.runAll("sed -i '/^heartbeat_timeout/d' " + ownFile) })
}

// wantRestart fails unless the last restart on a machine has logged a text.
func (f *fleet) wantRestart(m *netlab.Machine, text string) {
	f.t.Helper()
	f.says(m, "journalctl --no-pager -o cat -u raftvip | grep -e 'this restart hands' -e 'the last process' | tail -n 1", text)
}

const wasContinued = "continued the last process"

func TestRestartCaseOfFiftyInARow(t *testing.T) {
	const restarts = 50
	for _, guard := range []string{"bpf-tcx", "bpf-clsact"} {
		t.Run(guard, func(t *testing.T) {
			s := newRestartSite(t, "guard "+guard, nil)
			s.says(s.lb1, "raftvip status --json | grep -m 1 '\"kind\": \"bpf'", guard)
			s.distribute(quickDeb(t, "1.1"), "/tmp/next.deb")
			writer, lostKeys := s.oneWayPromotion()
			s.inPlace("the restarts", slices.Concat(s.lastingClients(), s.sqlClients(), []openClient{writer}), func() {
				for i := range restarts {
					s.run(s.lb1, []string{restartRaftvip, "dpkg --install /tmp/next.deb"}[i%5/4])
				}
			})
			must(t, lostKeys())
			s.wantRestartsInHistory(restarts)
		})
	}
}

func TestRestartCaseOfBothNodes(t *testing.T) {
	s := newDefaultRestartSite(t)
	s.undisturbed("the restarts", s.lastingClients(), func() {
		for _, lead := range []time.Duration{0, 20, 50, 100, 300, -20, -100, -300} {
			first, second := s.lb1, s.lb2
			if lead < 0 {
				first, second = second, first
			}
			s.run(first, restartRaftvip+" --no-block")
			time.Sleep(lead.Abs() * time.Millisecond)
			s.run(second, restartRaftvip)
			s.run(first, "systemctl start raftvip")
			s.wantRestart(s.lb1, wasContinued)
			time.Sleep(2 * inplace.Timeout)
		}
	})
	if ran := s.takeHooks(s.lb1); ran != "" {
		t.Errorf("the owner ran hooks:\n%s", ran)
	}
}

func TestRestartCaseOfAServiceThatRestartsToo(t *testing.T) {
	s := newDefaultRestartSite(t)
	for _, line := range []string{
		restartRaftvip + "; systemctl restart haproxy",
		"systemctl restart haproxy raftvip",
		"systemctl restart raftvip haproxy",
	} {
		s.awaitPageFrom(s.lb1)
		s.awaitHealthyPair()
		time.Sleep(operatorsPause) // the last move drains too
		socket := get[session](t)(web{}.stream(dialer{from: s.lab.Client(0), to: documentedVIP, port: 80}))
		s.servesThrough(line, time.Second, func() {
			must(t, s.lb1.WriteFile("/root/line", line, 0o644))
			s.run(s.lb1, "systemd-run --collect --unit line sh /root/line")
			s.awaitPageFrom(s.lb2)
			time.Sleep(time.Second)
			must(t, socket.exchange()) // it drains
			must(t, socket.Close())
			s.prints(s.lb1, "systemctl is-active line", "inactive")
		})
	}
}

func TestRestartCaseOfAnEarlierServiceThatStopsNext(t *testing.T) {
	s := newRestartSite(t, "guard auto", func(s restartSite) {
		must(t, s.lb1.WriteFile("/etc/systemd/system/web.service", "[Service]\nExecStart=/bin/sleep 1d\n", 0o644))
		must(t, s.lb1.WriteFile("/etc/systemd/system/raftvip.service.d/web.conf", "[Unit]\nRequires=web.service\nAfter=web.service\n", 0o644))
		s.run(s.lb1, "systemctl daemon-reload")
	})
	s.run(s.lb1, "systemctl restart web")
	s.wantRestart(s.lb1, "systemd stops web.service next")
}

// HAProxy is not tracked, as after a migration, and no node is preferred.
func TestRestartCaseOfAnOperatorsDropIn(t *testing.T) {
	for name, c := range map[string]struct{ unit, dropIn, reason string }{
		"a service waits for the daemon": {"haproxy", "[Unit]\nRequires=raftvip.service\nAfter=raftvip.service\n", "haproxy.service is down until"},
		"a command releases the service": {"raftvip", "[Service]\nExecStopPost=+systemctl stop --no-block haproxy\n", "ExecStopPost="},
		"a command delays the start":     {"raftvip", "[Service]\nExecStartPre=+/bin/sleep 6\n", "ExecStartPre="},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRestartSite(t, "guard auto", func(s restartSite) {
				s.runAll("sed -i -e '/^heartbeat_timeout/d' -e '/track_service/,+2d' -e 's/priority 150/priority 100/' " + ownFile)
				must(t, s.lb1.WriteFile("/etc/systemd/system/"+c.unit+".service.d/own.conf", c.dropIn, 0o644))
				s.run(s.lb1, "systemctl daemon-reload")
			})
			s.run(s.lb1, "systemctl daemon-reload") // as an upgrade does
			s.servesThrough("the restart", 2*time.Second, func() {
				s.run(s.lb1, restartRaftvip)
				time.Sleep(inplace.Timeout)
			})
			s.wantRestart(s.lb1, c.reason)
			s.says(s.lb1, "cat /root/hooks", "ran stop")
		})
	}
}

// beginSlowRestart returns between the two processes. The second one starts after a command.
func (s restartSite) beginSlowRestart(command string) {
	must(s.t, s.lb1.WriteFile("/run/systemd/system/raftvip.service.d/slow.conf", "[Service]\nExecStartPre="+command+"\n", 0o644))
	s.run(s.lb1, "systemctl daemon-reload && "+restartRaftvip+" --no-block && "+
		"until journalctl --no-pager -u raftvip | grep -q 'the addresses stay for the restarting daemon'; do sleep 0.02; done")
}

func TestRestartCaseOfAStandbyThatShutsDown(t *testing.T) {
	s := newDefaultRestartSite(t)
	s.undisturbed("the shutdown", s.lastingClients(), func() {
		s.beginSlowRestart("/bin/sleep 1.5")
		must(t, s.lb2.Shutdown(s.ctx))
		time.Sleep(2 * inplace.Timeout)
	})
	s.wantRestart(s.lb1, wasContinued)
}

func TestRestartCaseOfAFaultInTheWindow(t *testing.T) {
	const pause, longest = "/bin/sleep 1", 6500 * time.Millisecond
	for name, c := range map[string]struct {
		beforeStart string
		fault       func(restartSite) (survivor *netlab.Machine)
	}{
		"the owner loses power":   {pause, func(s restartSite) *netlab.Machine { must(s.t, s.lb1.LosePower()); return s.lb2 }},
		"the standby loses power": {pause, func(s restartSite) *netlab.Machine { must(s.t, s.lb2.LosePower()); return s.lb1 }},
		"the owner is cut off":    {pause, func(s restartSite) *netlab.Machine { must(s.t, s.lab.LinkDown(s.lb1.Host)); return s.lb2 }},
		"the daemons are split": {pause, func(s restartSite) *netlab.Machine {
			s.run(s.lb2, `nft 'add table inet split; add chain inet split in { type filter hook input priority 0; }; add rule inet split in ip saddr 192.0.2.11 drop'`)
			return s.lb1
		}},
		"the service dies": {pause, func(s restartSite) *netlab.Machine { s.run(s.lb1, "systemctl stop haproxy"); return s.lb2 }},
		"the daemon never starts": {"/bin/false", func(s restartSite) *netlab.Machine {
			s.prints(s.lb1, hasNothingLeft+" && echo clean", "clean")
			s.prints(s.lb2, "raftvip status", "lb1 has begun a restart")
			return s.lb2
		}},
		"a stop replaces the start": {"/bin/sleep 60", func(s restartSite) *netlab.Machine {
			s.prints(s.lb1, "systemctl show -P SubState raftvip", "start-pre")
			s.run(s.lb1, "systemctl stop raftvip && "+hasNothingLeft)
			return s.lb2
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newDefaultRestartSite(t)
			s.servesThrough(name, longest, func() {
				s.beginSlowRestart(c.beforeStart)
				survivor := c.fault(s)
				time.Sleep(2 * inplace.Timeout)
				s.awaitPageFrom(survivor)
			})
		})
	}
}

// systemd runs no cleanup for a start that it has not begun.
func TestRestartCaseOfAStopBeforeTheStart(t *testing.T) {
	s := newDefaultRestartSite(t)
	s.servesThrough("the stop", 6500*time.Millisecond, func() {
		must(t, s.lb1.WriteFile("/run/systemd/system/raftvip-scripts.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 60\n", 0o644))
		s.beginSlowRestart("/bin/true")
		s.prints(s.lb1, "systemctl show -P SubState raftvip-scripts", "start-pre")
		s.run(s.lb1, "systemctl stop raftvip")
		time.Sleep(2 * inplace.Timeout)
		s.awaitPageFrom(s.lb2)
		s.run(s.lb1, "raftvip cleanup && "+hasNothingLeft)
	})
}

// The check needs longer than the lease for its first result, and lb1 ranks lower without it.
func TestRestartCaseOfASlowCheck(t *testing.T) {
	const check = `sed -i -e 's/priority 150/priority 90/' -e '/^vrrp_instance/a track_script {\nslow\n}' ` +
		`-e '/^vrrp_instance/i vrrp_script slow {\nscript "/bin/sleep 7"\ninterval 10\nweight 60\n}' ` + ownFile
	s := newRestartSite(t, "guard auto", func(s restartSite) { s.run(s.lb1, check) })
	s.inPlace("the restart", s.lastingClients(), func() {
		s.run(s.lb1, restartRaftvip)
		time.Sleep(3 * inplace.Timeout)
	})
}

func TestRestartCaseOfAMigratedSite(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, _ := newPairFleet(t)
	f.installCounters()
	f.startBalancers()
	f.keepalivedPair(documentedVIP, "script_user root", countedHooks...)
	f.startMasterFirst(documentedVIP)
	f.inPlace("a migration and a restart", f.webClients(documentedVIP, lb1), func() {
		f.migrateBoth("")
		f.run(lb1, restartRaftvip)
		time.Sleep(inplace.Timeout)
	})
}

// The check is written for keepalived with nopreempt, and fails over by a restart.
func TestRestartCaseOfACheckThatAsksForIt(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.startBalancers()
	must(t, lb1.WriteFile("/root/check", "#!/bin/sh\nif ip address | grep -q 192.0.2.10/ && ! pgrep -x haproxy; then systemctl restart keepalived; fi\n", 0o755))
	must(t, lb2.WriteFile("/root/check", "#!/bin/sh\n", 0o755))
	f.keepalivedPair(documentedVIP, "script_user root\n}\nvrrp_script web {\nscript /root/check\ninterval 2\nweight 2", "nopreempt", "track_script {", "web", "}")
	f.startMasterFirst(documentedVIP)
	f.migrateBoth("--keep-name")
	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
	f.wantRestart(lb1, "a check or a hook has asked for it")
}

func TestRestartCaseOfASignal(t *testing.T) {
	s := newDefaultRestartSite(t)
	s.servesThrough("SIGTERM", time.Second, func() {
		s.run(s.lb1, "systemctl kill --kill-whom=main raftvip")
		s.awaitPageFrom(s.lb2)
		s.prints(s.lb1, "cat /root/hooks", "ran stop")
	})
}

// TestRestartCaseBeside110 needs a release that cannot restart in place.
func TestRestartCaseBeside110(t *testing.T) {
	binary(t)
	older := get[string](t)(release110())
	replace := func(s restartSite, m *netlab.Machine) {
		must(t, m.Install(older, "/usr/sbin/raftvip.new", 0o755))
		s.run(m, "mv /usr/sbin/raftvip.new /usr/sbin/raftvip")
	}
	s := newRestartSite(t, "guard auto", func(s restartSite) { replace(s, s.lb2) })
	s.inPlace("restarts beside an older standby", s.lastingClients(), func() {
		for range 3 {
			s.run(s.lb1, restartRaftvip)
			s.tells(s.lb2, "raftvip status")
		}
	})
	s.tells(s.lb2, "raftvip history")
	s.servesThrough("a downgrade", time.Second, func() {
		replace(s, s.lb1)
		s.run(s.lb1, restartRaftvip)
		s.awaitHealthyPair()
	})
	s.wantRestart(s.lb1, "cannot continue this one")
}

func TestRestartCaseOfHostedServers(t *testing.T) {
	for _, hasAddress := range []bool{true, false} {
		t.Run(fmt.Sprint("an address: ", hasAddress), func(t *testing.T) {
			s := newHostedSite(t, hostedIPv4, netlab.Options{})
			lines := masterHook + "notify /root/count\n" + s.addressOn("eth0")
			if !hasAddress {
				lines = strings.TrimSuffix(lines, s.addressOn("eth0"))
				s.runAll(fmt.Sprintf("ip address add %v/32 dev lo", s.failover))
			}
			s.installCounters()
			s.startKeepalivedWith("eth0", s.servers, lines)
			s.migrateToRouted()
			s.forgetHooks()
			s.provider.slowDown(slowMode{takes: 20 * time.Second, moves: 1, reads: 100})
			page := pageClient(dialer{from: s.client, to: s.failover, port: web{}.port()}, s.lb1, 50*time.Millisecond)
			s.inPlace("the restarts", []openClient{page}, func() {
				for range 3 {
					s.run(s.lb1, restartRaftvip)
					s.wantRestart(s.lb1, wasContinued)
				}
				time.Sleep(2 * inplace.Timeout)
			})
			if _, asked := s.provider.load(); asked > 0 {
				t.Errorf("the provider got %d requests for a move, want none", asked)
			}
		})
	}
}
