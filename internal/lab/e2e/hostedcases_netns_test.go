//go:build nightly

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const newHostedPair = "## A new pair"

// survivesPowerLoss switches the owner off, and waits for a page of the standby.
func (s *hostedSite) survivesPowerLoss(owner, standby *netlab.Machine) {
	s.t.Helper()
	s.awaitServer(owner)
	s.t.Logf("the power loss has cost %v", s.gapDuring(func() {
		must(s.t, owner.LosePower())
		s.awaitServer(standby)
	}))
}

func TestHostedRecipeFromKeepalived(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0")+masterHook)
	s.provider.takeMoves()
	s.guide("docs/recipes/hosted.md").upTo(newHostedPair).rest()
	s.prints(s.lb1, "raftvip status", "healthy: lb1 owns 203.0.113.10")
	s.prints(s.lb1, "raftvip status", "the master hook of lb1 has ended without a failure")
	t.Log("the provider was asked by ", s.provider.takeMoves())
	s.survivesPowerLoss(s.lb1, s.lb2)
	s.boot(0)
	s.awaitHealthyPair()
	// lb1 may not have its address back yet, and its keepalived then preempts.
	s.run(s.lb2, "raftvip migrate --undo --allow-move")
	s.run(s.lb1, "raftvip migrate --undo --allow-move")
	s.survivesPowerLoss(s.lb1, s.lb2)
}

func TestHostedRecipeOfANewPair(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	g := s.guide("docs/recipes/hosted.md").from(newHostedPair)
	g.on["both"] = s.machines
	g.next()
	g.next()
	s.awaitServer(s.lb1)
	s.wantNoWarningOfDoctor()
	s.provider.slowDown(robotLimits(20 * time.Second))
	time.Sleep(service.NewFor)
	if gap := s.gapDuring(func() { s.run(s.lb1, "systemctl restart haproxy; sleep 5") }); gap > time.Second {
		t.Errorf("a restart of HAProxy has cost %v", gap)
	}
	if _, asked := s.provider.load(); asked > 0 {
		t.Errorf("a restart of HAProxy has caused %d requests for a move", asked)
	}
	if gap := s.gapDuring(func() { g.rest(); must(t, s.lb1.Shutdown(s.ctx)); time.Sleep(time.Second) }); gap > time.Second {
		t.Errorf("a drain and a shutdown have cost %v", gap)
	}
	s.provider.slowDown(robotLimits(time.Second))
	s.boot(0)
	s.awaitHealthyPair()
	s.awaitServer(s.lb2)

	// The priorities are equal, and the standby's hook retries.
	repair := s.cutUplink(s.lb1)
	s.prints(s.lb1, "raftvip status", "exited with status 75")
	repair()
	s.awaitHealthyPair()
	s.says(s.lb1, "raftvip status", "healthy: lb2 is the master of web")
	s.awaitServer(s.lb2)

	s.provider.fails.Store(true)
	must(t, s.lb2.LosePower())
	s.prints(s.lb1, "raftvip status", "notify_master")
	s.provider.fails.Store(false)
	s.awaitServer(s.lb1)

	// The lost machine returns empty.
	s.boot(1)
	s.run(s.lb2, "systemctl stop raftvip && rm -r /var/lib/raftvip/*")
	if gap := s.gapDuring(func() {
		s.run(s.lb2, joinCommand.FindString(s.run(s.lb1, "sleep 4; raftvip token create --replace lb2"))+" --replace --now")
		s.awaitHealthyPair()
	}); gap > time.Second {
		t.Errorf("the replacement has cost %v", gap)
	}
	s.survivesPowerLoss(s.lb1, s.lb2)
}

func (s *hostedSite) wantNoWarningOfDoctor() {
	s.t.Helper()
	s.awaitHealthyPair()
	s.says(s.lb1, "raftvip doctor", "0 failures, 0 warnings")
}

func TestHostedRecipeOfASingleWriter(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	for _, m := range s.machines {
		must(t, m.WriteFile(hookPath, recipeHook(t), 0o755))
		s.run(m, "printf 'vrrp_instance default {\nnotify_master "+hookPath+" root\n}\n' >>"+ownFile)
	}
	s.run(s.lb2, joinCommand.FindString(s.run(s.lb1, fmt.Sprintf("raftvip init --vip %v/32@eth0 --service haproxy --now", s.failover)))+" --now")
	s.awaitServer(s.lb1)
	s.wantNoWarningOfDoctor()

	s.provider.slowDown(robotLimits(20 * time.Second))
	t.Logf("the wrong delivery has cost %v", s.gapDuring(func() {
		time.Sleep(2 * time.Second)
		must(t, s.provider.deliver(s.lb2.Name))
		for _, m := range s.machines {
			s.prints(m, "raftvip status", "outage: lb1 has 203.0.113.10, but clients may reach the wrong machine")
		}
		s.awaitServer(s.lb1)
	}))
	s.awaitHealthyPair()
	if _, asked := s.provider.load(); asked != 1 {
		t.Errorf("the repair has needed %d requests, want 1", asked)
	}
}

func TestHostedCaseOfADetectedCloud(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	for _, m := range s.machines {
		must(t, m.WriteFile("/etc/dmi/sys_vendor", "DigitalOcean\n", 0o644))
	}
	const inCloud = machine.EnvDMI + "=/etc/dmi"
	s.runAll("echo " + inCloud + " >>/etc/default/raftvip")
	s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0")+masterHook)
	said := s.says(s.lb2, inCloud+" raftvip migrate", "raftvip set --cloud digitalocean")
	s.says(s.lb1, "export "+inCloud+"; "+joinCommand.FindString(said), "The pair fails over as keepalived does")
	s.awaitHealthyPair()
	s.survivesPowerLoss(s.lb1, s.lb2)
}

func TestHostedCaseOfBGP(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	must(t, BuildDriver(s.ctx, binary(t), "raftvip-bgp"))
	s.distribute(filepath.Join(filepath.Dir(binary(t)), "raftvip-bgp"), "/usr/sbin/raftvip-bgp")
	get[*netlab.Proc](t)(s.lab.StartFRR(s.router, "bgpd", "router bgp 65000\n no bgp ebgp-requires-policy\n neighbor lb peer-group\n"+
		" neighbor lb remote-as 65001\n bgp listen range 0.0.0.0/0 peer-group lb\n"))
	for i, m := range s.machines {
		file := fmt.Sprintf("bgp tor {\nlocal_as 65001\nneighbor %v { remote_as 65000 }\n}\n"+
			"vrrp_instance web {\ninterface eth0\npriority %d\nvirtual_ipaddress {\n%v/32 dev lo announce bgp tor\n}\n}\n", s.gateways[i], 150-50*i, s.failover)
		must(t, m.WriteFile(ownFile, file, 0o640))
	}
	s.says(s.lb2, joinCommand.FindString(s.run(s.lb1, "raftvip init --now"))+" --now", "The pair fails over as keepalived does")
	s.awaitHealthyPair()
	heal := s.split()
	s.prints(s.lb2, "raftvip status", "lb2 owns 203.0.113.10; lb1 has not responded")
	heal()
	s.awaitHealthyPair()
	s.survivesPowerLoss(s.lb1, s.lb2)
	s.boot(0)
	s.awaitServer(s.lb1)
}

// The public interfaces admit only the web, and keepalived speaks over a private network.
func TestHostedCaseOfPrivateUnicast(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{PeerNetwork: true})
	s.onRouter("nft add rule inet site forward th dport 7355 drop")
	private := addrs(s.lb1.Host.Addr4(netlab.Peer).String(), s.lb2.Host.Addr4(netlab.Peer).String())
	s.startKeepalivedWith("eth1", private, s.addressOn("eth0")+masterHook)

	s.run(s.lb2, fmt.Sprintf("sed -i '/^raft {/a advertise %v' %s", s.servers[1], ownFile))
	corrected := strings.Replace(s.migrateFirst(s.lb2), s.servers[1].String(), private[1].String(), 1)
	s.refuses(s.lb1, corrected, "does not reach it there")
	s.run(s.lb1, "systemctl is-active keepalived")
	s.run(s.lb2, "raftvip migrate --undo --force && sed -i /^advertise/d "+ownFile)

	line := s.migrateFirst(s.lb2)
	if !strings.Contains(line, private[1].String()) {
		t.Errorf("migrate prints %q, want the address %v", line, private[1])
	}
	s.says(s.lb1, line, "The migration is complete")
	s.awaitHealthyPair()
	s.survivesPowerLoss(s.lb1, s.lb2)
}

// netcup's tutorial has a master hook that asks until the address has arrived, and other hooks that kill it.
func TestHostedCaseOfHooksThatKillEachOther(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0")+masterHook+"notify_backup \"/usr/bin/pkill -x move\"\n")
	s.migrateToRouted()
	for _, m := range s.machines {
		must(t, m.WriteFile(hookPath, "#!/bin/sh\n. /etc/failover.env\nwhile sleep 1; do curl -fs --netrc-file /etc/failover.netrc --data active_server_ip=$SERVER $API; done\n", 0o755))
	}
	s.run(s.lb1, "raftvip drain lb1")
	s.awaitServer(s.lb2)
	s.run(s.lb1, "raftvip undrain lb1")
	s.awaitServer(s.lb1)
	time.Sleep(4 * time.Second)
	s.provider.takeMoves()
	time.Sleep(5 * time.Second)
	if moves := s.provider.takeMoves(); strings.Contains(moves, s.lb2.Name) {
		t.Errorf("the provider was asked by %s, want only by the owner", moves)
	}
	s.awaitHealthyPair()
}

func TestHostedCaseOfNoAddressOnALAN(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	lb1, lb2 := f.machines[0], f.machines[1]
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.install()
	for i, m := range f.machines {
		must(t, m.WriteFile("/root/hook", "#!/bin/sh\necho $3 >/root/state\n", 0o755))
		must(t, m.WriteFile(keepalivedFile, fmt.Sprintf("vrrp_instance web {\ninterface eth0\nvirtual_router_id 51\npriority %d\nnotify /root/hook\n}\n", 101-i), 0o644))
		f.run(m, "systemctl enable --now keepalived")
	}
	f.prints(lb1, "cat /root/state", "MASTER")
	f.says(lb1, f.migrateFirst(lb2), "The pair fails over as keepalived does")
	f.prints(lb2, "raftvip status", "healthy: lb1 is the master of web")
	f.says(lb1, "raftvip transfer lb2", "lb2")
	f.says(lb1, "raftvip history", "lb2")
	f.says(lb2, "raftvip drain lb2", "lb1 is the master of web")
	f.run(lb2, "raftvip undrain lb2")
	f.awaitHealthyPair()
	must(t, lb1.LosePower())
	f.prints(lb2, "cat /root/state", "MASTER")
	f.says(lb2, "raftvip status", "lb2")
}

func TestHostedCaseOfARecovery(t *testing.T) {
	s := newHostedSite(t, hostedIPv4, netlab.Options{})
	for _, m := range s.machines {
		must(t, m.WriteFile(hookPath, hidingHook, 0o755))
		s.run(m, "printf 'vrrp_instance default {\nnotify_master "+hookPath+" root\n}\n' >>"+ownFile)
	}
	s.run(s.lb2, joinCommand.FindString(s.run(s.lb1, fmt.Sprintf("raftvip init --vip %v/32@eth0 --now", s.failover)))+" --now")
	s.waitVoters(s.lb1, "raftvip", 2)
	s.run(s.lb1, "raftvip tiebreak set routed")
	s.awaitHealthyPair()

	s.run(s.lb1, "raftvip backup --with-secret /root/lb.backup")
	s.runAll("systemctl stop raftvip && rm -r /var/lib/raftvip/*")
	s.run(s.lb1, "raftvip recover --from-backup /root/lb.backup --i-know lb1 --now")
	s.prints(s.lb1, "raftvip status", "203.0.113.10")
	s.run(s.lb2, s.joinLine(s.lb1))
	s.prints(s.lb1, "raftvip status", "survives the loss of 1, tiebreak routed")
}
