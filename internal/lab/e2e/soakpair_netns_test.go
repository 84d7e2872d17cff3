package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Budgets at the default heartbeat timeout. A failover's budget includes the move back.
const (
	pairPlannedBudget  = 300 * time.Millisecond
	pairFailoverBudget = 1200 * time.Millisecond
	// pairFaultLasts outlasts the 2 s after which a node takes its peer for gone.
	pairFaultLasts = 3 * time.Second
)

// beginPairSoak forms the pair that init and join give on a LAN with a gateway.
func beginPairSoak(t *testing.T, seed uint64) *soak {
	c := newCluster(t, setup{nodes: 2, unjudged: true, interval: time.Second})
	s := &soak{year: newYear(t, c, seed, 2), steps: pairSoakSteps()}
	s.elder = c.Nodes[0]
	s.amend = func(n *Node, file string) string {
		return s.withScripts(n, strings.Replace(file, "    heartbeat_timeout 1s\n", s.timeout, 1))
	}
	gateway := c.Lab.Client(0)
	exec1(t, gateway, "sysctl", "-qw", "net.ipv4.ip_forward=1")
	for _, n := range c.Nodes {
		exec1(t, n.Host, "ip", "route", "replace", "default", "via", gateway.Addr4(netlab.Front).String())
		blockDisk(t, n)
	}
	s.found()
	s.watch()
	netlab.MustWait(t, yearHolds, "a settled pair", s.whole)
	s.since = boottime.Now()
	return s
}

// lowerTimeout does what docs/timing.md advises after a test. "auto" takes some of the soak's faults
// for pauses, and a raised timeout would outlast the faults that follow.
func (s *soak) lowerTimeout() (did string) {
	netlab.MustWait(s.t, yearHolds, "a settled pair", s.whole)
	raised := get[api.Status](s.t)(s.status()).Cluster.HeartbeatTimeout
	if raised < 0.31 {
		return ""
	}
	for _, value := range []string{"300ms", "auto"} {
		s.timeout = "    heartbeat_timeout " + value + "\n"
		if said, ok := s.reload(); !ok {
			s.t.Errorf("heartbeat_timeout %s: %s", value, said)
		}
		netlab.MustWait(s.t, yearHolds, "the default timeout", func() error {
			st, err := s.status()
			if err == nil && st.Cluster.HeartbeatTimeout > 0.31 {
				err = fmt.Errorf("it is %v s", st.Cluster.HeartbeatTimeout)
			}
			return errors.Join(err, s.whole())
		})
	}
	// The standby keeps the promises that it gave under the longer timeout.
	time.Sleep(time.Duration(raised * float64(time.Second)))
	return fmt.Sprintf("; the timeout had risen to %v s", raised)
}

// survivesALoss tells whether a status promises a failover under "tiebreak lan".
func survivesALoss(st api.Status) error {
	tb, tolerates := st.Tiebreak, st.Cluster.Tolerates
	if tb == nil || tb.Mode != "lan" || tb.Pending || !tb.Ready || tolerates == nil || *tolerates != 1 {
		return fmt.Errorf("the pair promises no failover: %+v %q", tb, st.Warnings)
	}
	return nil
}

// pairSoakSteps are single faults, which a pair promises to survive. A flapping link is left out:
// both nodes may answer if a link returns during a takeover.
func pairSoakSteps() []soakStep {
	fault := func(f nodeFault) func(*soak) string { return lasting(pairFaultLasts, f) }
	return append([]soakStep{
		{"nothing", 0, func(*soak) string { time.Sleep(pairFaultLasts); return "" }},
		{"token", 0, inTurn(tokenMadeAndRevoked)},
		{"address", 0, inTurn(addVIP, delVIP)},
		{"reload", pairPlannedBudget, inTurn(otherPriorities)},
		{"broken file", 0, inTurn(breakFile)},
		{"drain", pairPlannedBudget, inTurn(drainOne, undrainOne)},
		{"restart", pairPlannedBudget, restarted},
		{"replace", pairFailoverBudget, replaced},
		{"kill -9", pairFailoverBudget, crashed},
		{"power loss", pairFailoverBudget, poweredOff},
		{"freeze", pairFailoverBudget, fault(frozen)},
		{"partition", pairFailoverBudget, fault(isolated)},
		{"link loss", pairFailoverBudget, fault(unplugged)},
		{"deaf", pairFailoverBudget, fault(deaf)},
		{"port blocked", 0, fault(func(s *soak, n *Node) (func() error, error) {
			unblock := (&testPair{t: s.t, b: n}).blockPort()
			return func() error { unblock(); return nil }, nil
		})},
		{"disk full", pairFailoverBudget, fault(fullDisk)},
		{"check flaps", 2 * pairPlannedBudget, flapping(failing("check"))},
		{"hook hangs", 2 * pairPlannedBudget, moving(failing("hook"))},
	}, clockSteps(2*pairPlannedBudget)...)
}

func restarted(s *soak) string {
	n := s.victim(s.elder)
	get[time.Duration](s.t)(n.Stop())
	s.writeFor(pairFaultLasts)
	s.start(n)
	return n.Name
}

func replaced(s *soak) string {
	n := s.victim(s.elder)
	s.kill(n)
	s.writeFor(pairFaultLasts)
	s.rejoin(n)
	return n.Name
}

func poweredOff(s *soak) string {
	n := s.victim(s.elder)
	must(s.t, errors.Join(s.c.Lab.LinkDown(n.Host), n.Kill()))
	s.writeFor(pairFaultLasts)
	must(s.t, s.c.Lab.Heal())
	s.start(n)
	return n.Name
}
