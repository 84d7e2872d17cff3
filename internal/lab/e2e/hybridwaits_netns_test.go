//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// These tests let a fault repeat, or a machine boot, while a hybrid node waits for something.

const startupDelay = 20 * time.Second

var delaysStart = fmt.Sprintf("global_defs {\nvrrp_startup_delay %v\n}\n", startupDelay.Seconds())

// newDelayedSite returns a pair under keepalived.
func newDelayedSite(t *testing.T) (f *fleet, lb1, lb2 *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 = newPairFleet(t)
	f.startNamingHAProxy()
	f.runAll("systemctl enable haproxy")
	f.startDelayedKeepalived()
	f.awaitPageFrom(lb1)
	f.keepsServing(lb1)
	return f, lb1, lb2
}

// startDelayedKeepalived takes further lines for the instance. A retired unicast peer keeps VRRP on after a migration.
func (f *fleet) startDelayedKeepalived(lines ...string) {
	lines = append(lines, "unicast_peer {", "192.0.2.11", "192.0.2.12", "192.0.2.13", "}")
	f.keepalivedPair(documentedVIP, fmt.Sprint("vrrp_startup_delay ", startupDelay.Seconds()), lines...)
	f.runAll("systemctl enable --now keepalived")
	time.Sleep(startupDelay)
}

func (f *fleet) migrateFirst(m *netlab.Machine) (next string) {
	return advised(f.t, f.says(m, "raftvip migrate", "next machine"), `(echo \S+ \| raftvip migrate .*)`)[0]
}

func TestHybridGuideStartupDelayBesideAMember(t *testing.T) {
	f, lb1, lb2 := newDelayedSite(t)
	f.servesThrough("the migration", time.Second, func() {
		f.run(lb1, f.migrateFirst(lb2))
		f.awaitPageFrom(lb1)
	})
	f.prints(lb1, "raftvip status --verbose", "hybrid, advertising")
	// The delay covers the start of an application that nothing tracks.
	must(t, lb1.WriteFile("/etc/systemd/system/haproxy.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 12\n", 0o644))
	f.servesThrough("a reboot", time.Second, func() {
		must(t, lb1.Shutdown(f.ctx))
		f.bootAgain(lb1)
		f.awaitPageFrom(lb2)
		f.awaitPageFrom(lb1)
	})
	f.run(lb1, "rm /etc/systemd/system/haproxy.service.d/slow.conf")
	f.servesThrough("the owner's stop during the delay of the other node", time.Second, func() {
		f.run(lb2, "systemctl restart raftvip")
		f.prints(lb2, "raftvip status", "healthy")
		f.run(lb1, "systemctl stop raftvip")
		f.awaitPageFrom(lb2)
	})

	// Both boot, the preferred one later. keepalived would serve on lb2 when the delay of lb2 ends.
	const later = 12 * time.Second
	must(t, lb1.LosePower())
	must(t, lb2.LosePower())
	f.bootAgain(lb2)
	booted := time.Now()
	time.Sleep(later)
	f.bootAgain(lb1)
	for _, m := range f.machines {
		f.prints(m, "raftvip status", "unknown: this node cannot tell who serves 192.0.2.10: no VRRP master of 192.0.2.10 is heard")
	}
	f.eventually("a page", func() error {
		if f.pageFrom(lb1) == nil {
			return nil
		}
		return f.pageFrom(lb2)
	})
	if took := time.Since(booted); took < startupDelay-2*time.Second || took > startupDelay+later/2 {
		t.Errorf("the pair has served %v after the first boot, want the delay of %v", took, startupDelay)
	}
	f.prints(lb2, "raftvip status", "healthy: lb1 serves")
}

func TestHybridGuideStartupDelayAfterAnInterruptedWatch(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	f.startNamingHAProxy()
	f.keepalivedPair(documentedVIP, fmt.Sprint("vrrp_startup_delay ", startupDelay.Seconds()))
	f.startKeepalived(documentedVIP)
	time.Sleep(startupDelay)
	f.servesThrough("the migration", time.Second, func() {
		if r := (slipSite{f, documentedVIP}).Interrupt(0, f.migrateFirst(lb2), "watching for"); !strings.Contains(r.Text, "interrupted") {
			t.Errorf("Ctrl-C has not ended the watch:\n%s", r.Text)
		}
		f.awaitPageFrom(lb1)
	})
}

func TestHybridGuideStartupDelayBehindAHook(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.installPatient()
	f.startNamingHAProxy()
	lb1, lb2, lb3 := f.machines[0], f.machines[1], f.machines[2]
	for i, m := range f.machines {
		in := Instance{Name: "web", VRID: 51, Priority: 150 - 10*i, AdvertInt: "1", Version: 3, VIPs: []netip.Addr{documentedVIP}, More: []string{"vrrp hybrid", "notify_master /bin/true"}}
		must(t, m.WriteFile(ownFile, delaysStart+f.run(m, "cat "+ownFile)+in.Conf(), 0o640))
	}
	f.found(f.machines, "")
	f.awaitPageFrom(lb1)
	f.prints(lb1, "raftvip status", "healthy")
	f.servesThrough("moves during the delay of the second node", time.Second, func() {
		f.run(lb2, "systemctl restart raftvip")
		f.prints(lb1, "raftvip status", "lb2 is in its start-up delay")
		f.refuses(lb1, "raftvip transfer lb2", "lb2 is in its start-up delay")
		f.run(lb1, "systemctl stop raftvip")
		f.awaitPageFrom(lb3)
	})
}

func TestHybridGuideStartupDelayBesideKeepalivedAlone(t *testing.T) {
	f, lb1, _ := newHybridSite(t, "")
	must(t, lb1.WriteFile(ownFile, delaysStart+f.run(lb1, "cat "+ownFile), 0o640))
	started := time.Now()
	f.servesThrough("the start", time.Second, func() {
		f.run(lb1, "raftvip init --now")
		f.awaitPageFrom(lb1)
	})
	if took := time.Since(started); took < startupDelay {
		t.Errorf("the node has preempted after %v, want %v or more", took, startupDelay)
	}
}

func TestHybridGuideStartupDelayLeavesTheAddressToAPeer(t *testing.T) {
	f, lb1, lb2, peer := newHybridPair(t, "")
	f.awaitPageFrom(lb1)

	// The delay covers the start of an application that nothing tracks.
	must(t, lb2.WriteFile(ownFile, delaysStart+f.run(lb2, "cat "+ownFile), 0o640))
	f.run(lb2, "systemctl stop haproxy; systemctl restart raftvip")
	f.prints(lb2, "raftvip status", "healthy")
	f.servesThrough("the owner's stop during the delay of the other node", 5*time.Second, func() {
		f.run(lb1, "systemctl stop raftvip")
		f.awaitPageFrom(peer)
	})
	f.servesThrough("the end of the delay", time.Second, func() {
		f.run(lb2, "systemctl start haproxy")
		f.awaitPageFrom(lb2)
	})
}

// newAppSite serves the page of lb1 from the unit app, whose further lines are given. /root/broken makes it fail.
func newAppSite(t *testing.T, lines, unit string) (f *fleet, lb1, lb2 *netlab.Machine) {
	f, lb1, lb2 = newHybridSite(t, lines)
	const (
		app    = "#!/bin/sh\nif [ -e /root/broken ]; then sleep $(cat /root/broken); exit 1; fi\nexec haproxy -db -f /etc/haproxy/haproxy.cfg\n"
		script = "vrrp_script gateway {\nscript /bin/true\ninterval 2\nfall 2\nweight -60\n}\n"
	)
	must(t, lb1.WriteFile("/root/app", app, 0o755))
	must(t, lb1.WriteFile("/etc/systemd/system/app.service", "[Install]\nWantedBy=multi-user.target\n[Service]\nExecStart=/root/app\n"+unit, 0o644))
	must(t, lb1.WriteFile(ownFile, script+f.run(lb1, "cat "+ownFile), 0o640))
	f.run(lb1, "systemctl disable --now haproxy && systemctl enable --now app")
	return f, lb1, lb2
}

func TestHybridGuideCrashLoopBesideAnUnrelatedScript(t *testing.T) {
	for name, tt := range map[string]struct {
		lives, pause string
		within       time.Duration
	}{
		"slow retries":      {"0.2", "5", 11 * time.Second},
		"immediate retries": {"3", "100ms", 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newAppSite(t, "track_script {\ngateway\n}\n", "Restart=always\nRestartSec="+tt.pause+"\n")
			f.run(lb1, "raftvip init --service app --now")
			f.awaitPageFrom(lb1)
			f.run(lb1, "for i in 1 2 3; do systemctl stop app; sleep 1; systemctl start app; sleep 2; done")
			f.keepsServing(lb1)
			time.Sleep(failsBackWithin)

			f.servesThrough("the crash loop", tt.within, func() {
				f.run(lb1, "echo "+tt.lives+" >/root/broken && systemctl kill --signal KILL app")
				f.awaitPageFrom(lb2)
			})
			f.keepsServing(lb2)
			f.keepsServing(lb2)
			f.run(lb1, "rm /root/broken")
			f.awaitPageFrom(lb1)
		})
	}
}

func TestHybridGuideRebootWithASlowUnit(t *testing.T) {
	const startTakes = 15 * time.Second
	for name, tt := range map[string]struct {
		hook string
		gap  time.Duration
	}{
		"the hook sends mail": {"echo $3 >>/root/mail", 2 * time.Second},
		// Clients wait for the start that follows the failback, as under keepalived.
		"the hook stops the unit": {"if [ $3 = MASTER ]; then systemctl --no-block start app; else systemctl stop app; fi", startTakes + 3*time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newAppSite(t, "notify /root/hook\n", fmt.Sprintf("ExecStartPre=/bin/sleep %v\n", startTakes.Seconds()))
			must(t, lb1.WriteFile("/root/hook", "#!/bin/sh\n"+tt.hook+"\n", 0o755))
			f.run(lb1, "raftvip init --service app --now")
			f.awaitPageFrom(lb1)
			f.servesThrough("the reboot", tt.gap, func() {
				must(t, lb1.Shutdown(f.ctx))
				f.awaitPageFrom(lb2)
				f.bootAgain(lb1)
				f.awaitPageFrom(lb1)
			})
			f.keepsServing(lb1)
		})
	}
}

func TestHybridGuideCheckBesideAHookNamesRequire(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "notify /bin/true\n")
	const url, advice = "tcp://127.0.0.1:80", "use --require in place of --check"
	f.says(lb1, "raftvip init --now --check "+url, advice)
	f.says(lb1, "raftvip set --check "+url, advice)
	f.awaitPageFrom(lb1)
	f.run(lb1, "raftvip set --check= --require "+url)
	f.servesThrough("a dead application, and a restart of raftvip", 5*time.Second, func() {
		f.run(lb1, "systemctl stop haproxy")
		f.awaitPageFrom(lb2)
		f.run(lb1, "systemctl restart raftvip")
		f.keepsServing(lb2)
		f.run(lb1, "systemctl start haproxy")
		f.awaitPageFrom(lb1)
	})
}

// Each start of the unit fails until the node has the address, and systemd keeps retrying.
func TestHybridGuidePreemptDelayEndsWhileAUnitRetries(t *testing.T) {
	const delay = 15 * time.Second
	const waits = "ExecStartPre=/bin/sh -c 'sleep 2; ip address show | grep -q 192.0.2.10/'\nRestart=always\nRestartSec=2\n[Unit]\nStartLimitIntervalSec=0\n"
	f, lb1, _ := newHybridSite(t, fmt.Sprintf("preempt_delay %v\nnotify /bin/true\n", delay.Seconds()))
	must(t, lb1.WriteFile("/etc/systemd/system/haproxy.service.d/binds.conf", "[Service]\n"+waits, 0o644))
	f.run(lb1, "systemctl daemon-reload && systemctl --no-block restart haproxy")
	started := time.Now()
	f.run(lb1, "raftvip init --service haproxy --now")
	f.awaitPageFrom(lb1)
	if took := time.Since(started); took < delay {
		t.Errorf("the node has preempted after %v, want %v or more", took, delay)
	}
	f.keepsServing(lb1)
}
