//go:build nightly

package e2e

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestLongHabitSnapshotsInTurn(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true})
	p.form("lan")
	for _, n := range p.Nodes {
		must(t, n.Daemon().Stop())
		copyData(t, n.DataDir, n.DataDir+".snapshot")
		must(t, n.Daemon().Cont())
	}
	for _, n := range p.Nodes {
		p.stop(n)
		must(t, n.Start())
		p.settled("lan", p.a)
	}
	for _, n := range p.Nodes {
		time.Sleep(5 * time.Second) // the peer learns how far this node has come
		must(t, n.Kill())
		must(t, os.RemoveAll(n.DataDir))
		must(t, os.Rename(n.DataDir+".snapshot", n.DataDir))
		must(t, n.Start())
	}
	st := p.warns(p.b, "raftvip recover --i-know")
	command := regexp.MustCompile(`recover --i-know \S+`).FindString(strings.Join(st.Warnings, "\n"))
	run(t, p.b, strings.Fields(command)...)
	p.settled("lan", p.a)
}

func TestLongHabitHookOfOverAMinute(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, instance: "nopreempt"})
	p.edit(p.b, "nopreempt", `notify_backup "/bin/sleep 64"`)
	p.form("lan")
	p.warns(p.b, "notify_backup of VI_1 has been running")
	time.Sleep(50 * time.Second)
	p.await(p.b, "the end of the hook", func(st api.Status) bool {
		return slices.ContainsFunc(st.Hooks, func(h api.Hook) bool { return h.Exited && h.Status == 0 })
	})
	p.serves(p.a)
}

func TestLongHabitPIDFileAndBootWithoutTheTime(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	for i, m := range f.machines {
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", Version: 2, VIPs: []netip.Addr{documentedVIP}}
		must(t, m.WriteFile(keepalivedFile, in.Conf(), 0o644))
		must(t, m.WriteFile("/etc/systemd/system/time-wait.service",
			"[Unit]\nBefore=time-sync.target\nWants=time-sync.target\n[Service]\nType=oneshot\nExecStart=sleep infinity\n", 0o644))
	}
	f.runAll("systemctl enable --now keepalived")
	f.waitOwner(documentedVIP, lb1)
	f.run(lb1, regexp.MustCompile(`echo rvt1.*`).FindString(f.run(lb2, "raftvip migrate --keep-name")))
	f.awaitHealthyPair()
	for _, m := range f.machines {
		f.prints(m, "kill -USR1 $(cat /run/keepalived.pid) && cat /tmp/keepalived.data", "VI_1")
	}

	f.runAll("systemctl stop raftvip && systemctl start --no-block time-wait")
	f.runAll("systemctl start --no-block raftvip")
	f.waitOwner(documentedVIP, f.machines...)
}

func TestLongHabitJournaldStopsBesideWitnessAndScripts(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, tie := newPairFleet(t)
	f.run(lb1, firstInit)
	f.run(tie, "systemctl enable --now raftvip-witness")
	const processes = "systemctl show -p MainPID raftvip raftvip-scripts raftvip-witness"
	const chore = processes + " >/run/processes && systemctl stop systemd-journald && systemctl start systemd-journald && journalctl --cursor-file /run/cursor"
	const newLines = `journalctl --after-cursor "$(cat /run/cursor)" -u `

	f.run(tie, chore)
	f.run(tie, strings.Replace(joinCommand.FindString(f.joinLine(lb1)), "raftvip join", "raftvip witness add", 1))
	f.waitVoters(lb1, "raftvip", 2)
	f.prints(tie, newLines+"raftvip-witness", "cluster")

	f.run(lb1, chore)
	must(t, lb1.WriteFile("/run/hook.conf", `vrrp_instance default {
    notify_stop "/bin/sh -c 'echo out && echo error >&2 && cat /proc/self/cgroup >/run/hooked'" root
}
`, 0o644))
	f.run(lb1, "cat /run/hook.conf >>"+ownFile+" && raftvip reload")
	f.runAll(processes + " | diff /run/processes -")
	f.run(lb1, "systemctl stop raftvip && grep raftvip-scripts /run/hooked")
	f.prints(lb1, newLines+"raftvip", "notify_stop")
}

func TestLongHabitsOnAnOrdinaryDay(t *testing.T) {
	runDay(t, redisServer.logging(), dayMargin, []episode{{{restartBoth, theOwner, 0}}, {{handDiskOver, theOwner, 0}}, {{editAndRestart, theOwner, 0}}})
}

func TestLongHabitHeartbeatsMovedInOneFile(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, cable: true})
	p.form("lan")
	advertise := func(n *Node, on netlab.Network) string { return "advertise " + n.Host.Addr4(on).String() }
	moveToFront := func(n *Node) {
		p.edit(n, advertise(n, netlab.Peer), advertise(n, netlab.Front))
		run(t, n, "reload")
	}
	const warning = "advertise addresses on different LANs"
	moveToFront(p.a)
	for _, n := range p.Nodes {
		serveName(t, n.Host, n.Name)
		p.warns(n, warning)
		out := run(t, n, "status")
		if !strings.HasPrefix(out, "degraded") || !strings.Contains(out, advertise(p.b, netlab.Front)) || strings.Contains(out, advertise(p.a, netlab.Peer)) {
			t.Errorf("status must be degraded, and recommend only the clients' LAN:\n%s", out)
		}
	}
	moveToFront(p.b)
	p.await(p.a, "the end of the warning", func(st api.Status) bool { return !hasWarning(st, warning) })
	p.settled("lan", p.a)
	must(t, p.Lab.LinkDown(p.a.Host, netlab.Front))
	netlab.MustWait(t, 30*time.Second, "a connection to the address", func() error {
		_, err := dialName(t, p.Lab.Client(0), vip4)
		return err
	})
}
