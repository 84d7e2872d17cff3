package e2e

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// traceDoctor prints some system calls of the daemon and its children while doctor runs.
const traceDoctor = `daemon=$(systemctl show -p MainPID --value raftvip)
strace -f -o /tmp/trace -e trace=execve,socket,sched_setattr -p $daemon 2>/tmp/attached & tracer=$!
until grep -q attached /tmp/attached; do sleep 0.1; done
raftvip doctor --json >/tmp/report
kill $tracer; wait $tracer; cat /tmp/trace`

// TestDaemonReadsTheRulesAtOrdinaryPriority runs under the shipped unit, after an upgrade has replaced the program's file.
func TestDaemonReadsTheRulesAtOrdinaryPriority(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1, Subnet4: netip.PrefixFrom(documentedVIP, 24).Masked()})
	ctx := bounded(t, 5*time.Minute)
	f := &fleet{t: t, ctx: ctx, lab: lab, machines: get[[]*netlab.Machine](t)(Boot(ctx, lab, path, shippedUnit))}
	m := f.machines[0]
	f.run(m, "raftvip init --now --vip 192.0.2.10/24")
	f.waitOwner(documentedVIP, m)
	f.run(m, "nft 'table inet t { chain c { type filter hook input priority 0; tcp dport { 23, 7355 } drop; }; }'")
	f.run(m, "cp /usr/sbin/raftvip /usr/local/sbin/ && rm /usr/sbin/raftvip && cp /bin/false /usr/sbin/raftvip")

	trace := f.run(m, traceDoctor)
	if report := f.run(m, "cat /tmp/report"); !strings.Contains(report, "is dropped by table inet t, chain c, rule 1") {
		t.Errorf("doctor has not found the rule:\n%s", report)
	}
	// The guard is eBPF, so only doctor opens such a socket.
	before, _, reads := strings.Cut(trace, "NETLINK_NETFILTER")
	_, inChild, _ := strings.Cut(before, "execve(")
	if !reads || !strings.Contains(inChild, "sched_policy=SCHED_OTHER") {
		t.Errorf("the rules were not read by a child that had given up its priority:\n%s", trace)
	}
	if left := get[[]int](t)(m.UnitPids("raftvip")); len(left) != 1 {
		t.Errorf("the unit has the processes %v", left)
	}
}
