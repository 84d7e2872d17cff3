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

// startNamingHAProxy starts a web server on each machine that answers with that machine's name.
func (f *fleet) startNamingHAProxy() {
	for _, m := range f.machines {
		must(f.t, m.WriteFile(haproxyServer.path, fmt.Sprintf(namingHAProxy, webSocket, m.Name)+"    timeout http-keep-alive 1m\n", 0o644))
	}
	f.runAll("systemctl start haproxy")
}

// keepsServing fails unless a machine answers all requests for longer than VRRP needs to preempt.
func (f *fleet) keepsServing(m *netlab.Machine) {
	f.t.Helper()
	for began := time.Now(); time.Since(began) < steadyFor; time.Sleep(shortEvery) {
		must(f.t, f.pageFrom(m))
	}
}

// hybridSection returns one of the configurations that docs/hybrid.md begins with.
func (f *fleet) hybridSection(heading string) string {
	_, below := (&guide{fleet: f, page: hybridPage}).cut("### " + heading)
	section, _, _ := strings.Cut(below, "\n##")
	return section
}

const hybridPage, hybridBalancer = "docs/hybrid.md", "A balancer"

// hybridGuide has the commands of one configuration.
func (f *fleet) hybridGuide(heading string) *guide {
	g := f.guide(hybridPage)
	g.blocks = runnableIn(f.hybridSection(heading))
	return g
}

// writeHybridFiles writes the files of the balancer, with further lines in raftvip's instance, and starts keepalived.
func (f *fleet) writeHybridFiles(lines string, peer *netlab.Machine, nodes ...*netlab.Machine) {
	f.startHybridPeer(strings.ReplaceAll(f.hybridSection(hybridBalancer), "vrrp hybrid\n", "vrrp hybrid\n"+lines), peer, nodes...)
	f.awaitPageFrom(peer)
}

// startHybridPeer writes the two files of a section, and starts keepalived.
func (f *fleet) startHybridPeer(section string, peer *netlab.Machine, nodes ...*netlab.Machine) {
	files := fencedBlock.FindAllStringSubmatch(section, 2)
	must(f.t, peer.WriteFile(keepalivedFile, files[0][3], 0o644))
	for _, m := range nodes {
		must(f.t, m.WriteFile(ownFile, f.run(m, "cat "+ownFile)+files[1][3], 0o640))
	}
	f.run(peer, "systemctl start keepalived")
}

func newHybridSite(t *testing.T, lines string) (f *fleet, lb1, lb2 *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 = newPairFleet(t)
	f.startNamingHAProxy()
	f.writeHybridFiles(lines, lb2, lb1)
	return f, lb1, lb2
}

func TestHybridGuide(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "")
	f.hybridGuide(hybridBalancer).rest()
	g := f.guide("docs/hybrid.md").from("## Test a failover")
	f.awaitPageFrom(lb1)
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
	f.run(lb1, "systemctl stop haproxy && sleep 0.5 && systemctl start haproxy")
	f.keepsServing(lb1)

	g.next()
	f.awaitPageFrom(lb2)
	f.prints(lb1, "raftvip status", "degraded: the VRRP router 192.0.2.12 serves 192.0.2.10; service haproxy is down on lb1")
	g.next()
	f.keepsServing(lb2)
	f.awaitPageFrom(lb1)

	f.prints(lb1, "raftvip drain lb1", "a VRRP peer takes over if one runs")
	g.next()
	f.awaitPageFrom(lb2)
	g.next()
	f.awaitPageFrom(lb1)
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
	f.prints(lb1, "raftvip status", "VRRP does not show whether a backup would take over")
}

func TestHybridGuideWithADatabase(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	recipe := f.guide("docs/recipes/redis.md").upTo("## Add the address")
	recipe.on["both"] = f.machines
	recipe.rest()
	f.startHybridPeer(f.hybridSection("A database"), lb2, lb1)
	client := &redisClient{host: f.lab.Client(0)}
	// primaryIs writes a key through the address, and waits until the other machine has copied all keys.
	primaryIs := func(primary, replica *netlab.Machine) {
		t.Helper()
		f.prints(replica, "redis-admin info replication", "master_link_status:up")
		f.prints(primary, "ip -4 address show eth0", documentedVIP.String()+"/")
		f.eventually("a write", client.request)
		time.Sleep(replicatesWithin)
		must(t, client.request())
		must(t, client.findLostKeys())
		f.prints(replica, "redis-admin dbsize", strings.TrimSpace(f.run(primary, "redis-admin dbsize")))
	}
	f.eventually("a write", client.request)
	f.hybridGuide("A database").rest()
	primaryIs(lb2, lb1)
	f.prints(lb1, "raftvip status", "healthy: the VRRP router 192.0.2.12 serves")
	for _, move := range [][2]*netlab.Machine{{lb2, lb1}, {lb1, lb2}} {
		f.run(move[0], "systemctl stop redis-server")
		f.eventually("a write", client.request)
		f.run(move[0], "systemctl start redis-server")
		time.Sleep(steadyFor) // it would have preempted by then
		primaryIs(move[1], move[0])
	}
}

func TestHybridGuideWithTheApplicationOnOneMachine(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const heading = "A hook that starts the application"
	f, lb1, lb2 := newPairFleet(t)
	f.startNamingHAProxy()
	f.runAll("systemctl disable --now haproxy && sed /^Restart=/d /lib/systemd/system/haproxy.service >/etc/systemd/system/app.service && systemctl daemon-reload")
	runsOnlyOn := func(on, off *netlab.Machine) {
		t.Helper()
		f.awaitPageFrom(on)
		f.prints(off, "systemctl is-active --quiet app || echo off", "off")
		f.keepsServing(on)
	}
	f.startHybridPeer(f.hybridSection(heading), lb2, lb1)
	f.awaitPageFrom(lb2)
	g := f.hybridGuide(heading)
	g.next()
	runsOnlyOn(lb1, lb2)
	f.prints(lb1, "raftvip status", "healthy: lb1 serves")
	f.run(lb1, "systemctl kill --signal KILL app")
	runsOnlyOn(lb2, lb1)
	g.next()
	runsOnlyOn(lb1, lb2)
}

// With nopreempt, the priorities do not show why the node is master.
func TestHybridGuideStatusFollowsThePeer(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "nopreempt\n")
	f.run(lb1, "raftvip init --now")
	const follows = "healthy: the VRRP router 192.0.2.12 serves"
	f.prints(lb1, "raftvip status", follows)
	for _, peer := range []struct{ leaves, returns string }{
		{"systemctl stop keepalived", "systemctl start keepalived"},
		{"ip link set eth0 down", "ip link set eth0 up"},
	} {
		f.run(lb2, peer.leaves)
		f.awaitPageFrom(lb1)
		f.run(lb2, peer.returns)
		f.keepsServing(lb1)
		f.prints(lb1, "raftvip status", "degraded: lb1 serves 192.0.2.10, and the VRRP router 192.0.2.12 has resigned or fallen silent")
		f.run(lb1, "raftvip drain lb1 --force")
		f.awaitPageFrom(lb2)
		f.run(lb1, "raftvip undrain lb1")
		f.prints(lb1, "raftvip status", follows)
	}
}

func TestHybridGuideWithAHookThatStartsTheService(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "notify_master /root/start\n")
	must(t, lb1.WriteFile("/root/start", "#!/bin/sh\nsleep 6\nsystemctl start haproxy\n", 0o755))
	f.run(lb1, "systemctl stop haproxy && raftvip init --service haproxy --now")
	f.waitOwner(documentedVIP, lb1)
	f.prints(lb1, "systemctl show -P SubState haproxy", "running")
	f.keepsServing(lb1)

	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
	f.keepsServing(lb2)
	f.run(lb2, "systemctl stop keepalived")
	f.awaitPageFrom(lb1)
}

// The failed peer only lowers its priority, and the hook returns long before the service runs.
func TestHybridGuideWithASlowServiceAndAFailingPeer(t *testing.T) {
	f, lb1, lb2 := newHybridSite(t, "notify /root/role\n")
	const (
		role   = "#!/bin/sh\nif [ $3 = MASTER ]; then systemctl --no-block start haproxy; else systemctl stop haproxy; fi\n"
		script = "vrrp_script web {\nscript \"/usr/bin/systemctl is-active haproxy\"\nweight -100\n}\n"
	)
	weighted := strings.Replace(f.run(lb2, "cat "+keepalivedFile), "priority 100", "priority 200\ntrack_script {\nweb\n}", 1)
	must(t, lb2.WriteFile(keepalivedFile, script+weighted, 0o644))
	f.run(lb2, "systemctl reload keepalived")
	must(t, lb1.WriteFile("/root/role", role, 0o755))
	must(t, lb1.WriteFile("/etc/systemd/system/haproxy.service.d/slow.conf", "[Service]\nExecStartPre=/bin/sleep 12\n", 0o644))
	f.run(lb1, "systemctl daemon-reload && systemctl stop haproxy && raftvip init --service haproxy --now")
	f.keepsServing(lb2)

	f.run(lb2, "systemctl stop haproxy")
	f.awaitPageFrom(lb1)
	f.keepsServing(lb1)
	f.run(lb2, "systemctl start haproxy")
	f.awaitPageFrom(lb2)
}

// newHybridPair founds a pair with the given flags of init, beside a keepalived.
func newHybridPair(t *testing.T, flags string) (f *fleet, lb1, lb2, peer *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	f = newFleet(t, 3)
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.installPatient()
	lb1, lb2, peer = f.machines[0], f.machines[1], f.machines[2]
	f.startNamingHAProxy()
	f.writeHybridFiles("", peer, lb1, lb2)
	f.found(f.machines[:2], flags)
	return f, lb1, lb2, peer
}

func TestHybridGuideWithAPair(t *testing.T) {
	f, lb1, lb2, peer := newHybridPair(t, "--service haproxy")
	f.prints(lb1, "raftvip status", "healthy")
	f.awaitPageFrom(lb1)

	f.run(lb1, "systemctl stop haproxy")
	f.awaitPageFrom(lb2)
	f.keepsServing(lb2)
	f.run(lb2, "systemctl stop haproxy")
	f.awaitPageFrom(peer)
	f.run(lb1, "systemctl restart raftvip") // it tests the LAN at its start
	f.keepsServing(peer)
	for _, m := range f.machines[:2] {
		f.prints(m, "raftvip status", "degraded: the VRRP router 192.0.2.13 serves")
		f.run(m, "! raftvip tiebreak show 2>&1 | grep 'neither node'")
	}
	f.run(lb1, "systemctl start haproxy")
	f.awaitPageFrom(lb1)
}

// The delay has passed once during the fault, and must begin anew after it.
func TestHybridGuideWithPreemptDelay(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	const delay = 4 * time.Second
	for name, group := range map[string]string{"single instances": "", "a sync group": "vrrp_sync_group G {\ngroup {\nV\nW\n}\n}\n"} {
		t.Run(name, func(t *testing.T) {
			vips := []netip.Addr{vip4, vip4.Next()}
			c := newCluster(t, setup{nodes: 1, rivals: 1, vips: vips})
			n, k := c.Nodes[0], rivals(t, c)[0]
			v, w := hybridV(100), hybridV(100)
			w.Name, w.VRID, w.VIPs = "W", 52, vips[1:]
			ours := strings.ReplaceAll(Confs(v, w), "priority 100", fmt.Sprint("priority 150\npreempt_delay ", delay.Seconds()))
			n.Config = get[string](t)(n.WriteFile("raftvip.conf", ours+group))
			must(t, c.Found(bounded(t, time.Minute)))
			owner(t, c, n)
			k.start(t, v, w)
			run(t, n, "drain", "--force", n.Name)
			k.owns(t, vip4)
			time.Sleep(delay)
			repaired := time.Now()
			run(t, n, "undrain", n.Name)
			for _, ip := range vips {
				must(t, c.WaitHeldBy(bounded(t, 30*time.Second), n, ip))
				if took := time.Since(repaired); took < delay {
					t.Errorf("%v has returned after %v", ip, took)
				}
			}
			if text := run(t, n, "status"); !strings.HasPrefix(text, "healthy") {
				t.Errorf("after a preemption: %s", text)
			}
		})
	}
}
