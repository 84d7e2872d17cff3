package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// EnvHostileSeconds is how long each attack lasts; "make hostile" takes a minute.
const EnvHostileSeconds = "RAFTVIP_HOSTILE_SECONDS"

// attackLasts is the time that EnvHostileSeconds says, or so many seconds.
func attackLasts(t *testing.T, seconds int) time.Duration {
	return time.Duration(number(t, EnvHostileSeconds, seconds)) * time.Second
}

// What an attack may cost a daemon, beyond what it used before the first one.
var hostileGrowth = usage{memory: 96, descriptors: 400, dataSize: 4 << 10}

const (
	hostileHeartbeat = 2 * time.Second
	// hostileLatency bounds a change that a follower passes on to the leader.
	hostileLatency = 5 * time.Second
	// hostileLogLines bounds the lines that an attack has a daemon log.
	hostileLogLines = 100
	// crowdLogLines is that for a crowd: both victims log two reasons for each source, in each of the
	// two minutes that an attack may touch.
	crowdLogLines = 2 * 2 * 2 * crowdSize
)

// TestClusterServesUnderHostileTraffic attacks the owner and the only other voter that runs. The address keeps answering,
// nobody is elected, changes are made in time, and memory, descriptors and the log are bounded.
// At last the owner freezes under the crowd's attacks and forged releases, and is replaced.
func TestClusterServesUnderHostileTraffic(t *testing.T) {
	lasts := attackLasts(t, 2)
	c := newCluster(t, setup{nodes: 4, serial: true, interval: 20 * time.Millisecond})
	member := c.Nodes[3]
	c.Nodes = c.Nodes[:3]
	for i, n := range c.Nodes {
		in := Instance{Name: "V", VRID: 51, Priority: 150 - i, VIPs: []netip.Addr{vip4, vip6}, More: []string{"announce arp", "announce probe lb"}}
		n.Config = get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf(
			"raft {\n heartbeat_timeout %v\n metrics_listen :%d\n socket_read_all on\n}\nprobe lb {\n listen :%d\n response http\n}\n%s", hostileHeartbeat, pagePort, probePort, in.Conf())))
	}
	for _, dir := range []string{c.Lab.Dir(), c.Nodes[0].Dir, c.Nodes[1].Dir} {
		must(t, os.Chmod(dir, 0o711))
	}
	must(t, c.Found(bounded(t, time.Minute)))
	leader := owner(t, c, c.Nodes[0])
	must(t, member.Join(t.Context(), get[Ticket](t)(TicketFrom(run(t, leader, "token", "create")))))
	must(t, c.Nodes[2].Kill())
	victims, term := c.Nodes[:2], status(t, leader).Cluster.Term
	before := usageOf(t, leader)
	prober := get[*netlab.Prober](t)(c.Lab.StartProber(netlab.ProberOptions{VIPs: []netip.Addr{vip4, vip6}, Interval: 20 * time.Millisecond}))
	logLines := func() int {
		log := victims[0].Daemon().Output() + victims[1].Daemon().Output()
		return strings.Count(log, "\n") - strings.Count(log, " action=token-")
	}
	t.Logf("| Attack | times | %s (%d before) | %s (%d before) | slowest change | log lines |", memory, before[memory], descriptors, before[descriptors])
	crowd, ofMember := attacksOfACrowd(t, c.Lab), attacksOfAMember(t, member, term)
	single := slices.Concat(attacksOfAStranger(t, c.Lab.Client(0)), attacksOfAUser(), ofMember)
	for i, a := range slices.Concat(single, crowd) {
		mayLog := hostileLogLines
		if i >= len(single) {
			mayLog = crowdLogLines
		}
		t.Run(a.name, func(t *testing.T) {
			from, logged := boottime.Now(), logLines()
			stop := a.start(t.Context(), victims)
			defer stop()
			peak, slowest := endure(t, victims, lasts)
			made, missed := stop()
			logged = logLines() - logged
			t.Logf("| %s | %d | %d | %d | %v | %d |", a.name, made, peak[memory], peak[descriptors], slowest.Round(time.Millisecond), logged)
			peak.mustStayWithin(t, before, hostileGrowth)
			if made == 0 || slowest > hostileLatency || logged > mayLog {
				t.Errorf("made %d times (%v); a change took %v; %d lines were logged", made, missed, slowest, logged)
			}
			least := 200*time.Millisecond + prober.Stats().Cadence.MaxLate
			for _, s := range netlab.Silences(prober.Since(from), []netip.Addr{vip4, vip6}, from, boottime.Now(), least) {
				t.Error(s)
			}
			if now := status(t, leader).Cluster; now.Term != term || now.HeartbeatTimeout != hostileHeartbeat.Seconds() {
				t.Errorf("term %d before; now %+v", term, now)
			}
		})
	}
	t.Run("failover", func(t *testing.T) {
		forged := slices.IndexFunc(ofMember, func(a attack) bool { return a.name == "member's forged releases" })
		for _, a := range append(crowd, ofMember[forged]) {
			stop := a.start(t.Context(), c.Nodes)
			defer func() { get[int64](t)(stop()) }()
		}
		// The voter that was dead has no connection yet, and the failover needs its vote.
		must(t, c.Nodes[2].Start())
		owner(t, c, leader)
		endure(t, c.Nodes, lasts)
		from := boottime.Now()
		must(t, leader.Daemon().Stop())
		defer func() { must(t, leader.Daemon().Cont()) }()
		netlab.MustWait(t, 5*hostileHeartbeat, "another node to answer", func() error {
			if a, _ := prober.Last(vip4); a.Holder == leader.Host.Name() {
				return fmt.Errorf("the last answer is of %s", a.Holder)
			}
			return nil
		})
		t.Logf("another node answers %v after the freeze", (boottime.Now() - from).Round(10*time.Millisecond))
		netlab.MustHoldP1(t, prober)
	})
}

// endure makes changes at the last of the nodes for a time, and returns the most that any of the
// nodes has used, and how long the slowest change took.
func endure(t *testing.T, nodes []*Node, lasts time.Duration) (peak usage, slowest time.Duration) {
	peak = usage{}
	follower := api.NewClient(nodes[len(nodes)-1].Socket)
	for end := time.Now().Add(lasts); time.Now().Before(end); {
		time.Sleep(500 * time.Millisecond)
		var token api.Token
		began := time.Now()
		err := follower.Call(t.Context(), api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, &token)
		slowest = max(slowest, time.Since(began))
		if err == nil {
			err = follower.Call(t.Context(), api.PathRevoke, api.TokenRevoke{ID: token.ID}, &api.Done{})
		}
		if err != nil {
			t.Error(err) // what the nodes use may tell why
		}
		for _, n := range nodes {
			for resource, used := range usageOf(t, n) {
				peak[resource] = max(peak[resource], used)
			}
		}
	}
	return peak, slowest
}
