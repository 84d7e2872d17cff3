//go:build nightly

package daemon_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var (
	trialCount = flag.Int("trials", 1, "how often each of TestTrials is repeated")
	trialSeed  = flag.Uint64("trial-seed", 1, "what their delays and victims are drawn by")
)

// A trialCluster has one instance for each ownership group.
type trialCluster struct {
	*daemontest.World
	t       *testing.T
	r       *rand.Rand
	groups  int
	timeout time.Duration
}

// trialPriority gives each group another order of the machines.
func trialPriority(machine, group int) int { return 150 - 10*((machine+group)%5) }

// awaitPreferredOwners keeps the last moves of a new cluster out of the first trial.
func (c *trialCluster) awaitPreferredOwners() {
	for g, address := 0, daemontest.VIP; g < c.groups; g, address = g+1, address.Next() {
		best := 0
		for i := range c.Machines {
			if trialPriority(i, g) > trialPriority(best, g) {
				best = i
			}
		}
		c.AwaitOwner(address, c.Machines[best])
	}
}

func (c *trialCluster) file(machine int) string {
	text := fmt.Sprintf("raft {\n ownership separate\n heartbeat_timeout %v\n}\n", c.timeout)
	for g := range c.groups {
		text += fmt.Sprintf("vrrp_instance V%d {\n interface %s\n virtual_router_id %[1]d\n priority %[3]d\n virtual_ipaddress {\n 192.0.2.%d/24\n }\n track_interface {\n backend\n }\n}\n",
			g+1, daemontest.Link, trialPriority(machine, g), 100+g)
	}
	return text
}

func (c *trialCluster) upTo(d time.Duration) time.Duration {
	return time.Duration(c.r.Int64N(int64(d)))
}

// shuffleDelays reorders the messages of the next move, as busy machines do.
func (c *trialCluster) shuffleDelays(most time.Duration) {
	for _, m := range c.Machines {
		out, _ := m.Directions()
		for _, d := range out {
			c.Net.Delay(d, c.upTo(most>>c.r.IntN(8)))
		}
	}
}

func (c *trialCluster) flapCheck() {
	m := c.Owner(daemontest.VIP)
	for i := range 6 {
		c.shuffleDelays(c.timeout / 20)
		m.Tracked.Set("backend", i%2 == 1)
		time.Sleep(c.upTo(3 * time.Second >> c.r.IntN(6)))
	}
}

func (c *trialCluster) restartInTurn() {
	for _, i := range c.r.Perm(len(c.Machines)) {
		c.shuffleDelays(c.timeout / 20)
		c.Machines[i].Stop()
		c.Machines[i].Start()
		c.AwaitVoters(c.Machines...)
		time.Sleep(c.upTo(3 * time.Second >> c.r.IntN(4)))
	}
}

// removeAndJoin drains and removes a running node, which owns some groups, and installs it again.
func (c *trialCluster) removeAndJoin() {
	order := c.r.Perm(len(c.Machines))
	m, member := c.Machines[order[0]], c.Machines[order[1]]
	c.shuffleDelays(c.timeout / 50)
	daemontest.Must[api.Done](m, api.PathDrain, api.DrainRequest{Node: m.Name, Drained: true}) // a group's leader is not removed
	daemontest.Must[api.Done](member, api.PathRemove, api.NodeRequest{Node: m.Name})
	m.Terminate()
	if err := m.Wait(); err != nil {
		c.t.Fatal(err)
	}
	if err := m.Join(member, daemontest.JoinOptions{}); err != nil {
		c.t.Fatal(err)
	}
	m.Start()
}

func (c *trialCluster) changeTimeout() {
	others := slices.DeleteFunc([]time.Duration{100 * time.Millisecond, 300 * time.Millisecond, time.Second}, func(d time.Duration) bool { return d == c.timeout })
	c.timeout = others[c.r.IntN(len(others))]
	c.shuffleDelays(5 * time.Millisecond)
	for _, i := range c.r.Perm(len(c.Machines)) {
		mustReload(c.t, c.Machines[i], c.file(i))
	}
	time.Sleep(3 * time.Second)
	if got := c.Machines[0].Status().Cluster.HeartbeatTimeout; got != c.timeout.Seconds() {
		c.t.Errorf("the timeout is %v s, want %v", got, c.timeout)
	}
}

func (c *trialCluster) restartAll() {
	c.shuffleDelays(c.timeout / 20)
	for _, m := range c.Machines {
		m.Kill()
	}
	for _, i := range c.r.Perm(len(c.Machines)) {
		c.Machines[i].Start()
		time.Sleep(c.upTo(c.timeout))
	}
}

// TestTrials repeats operations that have had long gaps, or doubtful announcements, on overloaded machines.
// Virtual time has no overload, so a failure here is a fault of the daemon.
func TestTrials(t *testing.T) {
	for _, tt := range []struct {
		name           string
		voters, groups int
		timeout, gap   time.Duration
		do             func(*trialCluster)
	}{
		{"flapping check", 5, 2, time.Second, 400 * time.Millisecond, (*trialCluster).flapCheck},
		{"rolling restart", 5, 2, time.Second, 400 * time.Millisecond, (*trialCluster).restartInTurn},
		{"removal", 3, 16, daemontest.Heartbeat, 100 * time.Millisecond, (*trialCluster).removeAndJoin},
		{"new timeout", 3, 16, daemontest.Heartbeat, 0, (*trialCluster).changeTimeout},
		{"restart of all", 3, 16, daemontest.Heartbeat, 5 * time.Second, (*trialCluster).restartAll},
	} {
		t.Run(tt.name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				c := &trialCluster{World: w, t: t, r: rand.New(rand.NewPCG(*trialSeed, 0)), groups: tt.groups, timeout: tt.timeout}
				var files []string
				for i := range tt.voters {
					files = append(files, c.file(i))
				}
				w.Start(files...)
				c.awaitPreferredOwners()
				w.LongestGap()
				var worst time.Duration
				for trial := range *trialCount {
					w.Say("trial %d", trial)
					tt.do(c)
					time.Sleep(3 * time.Second)
					w.AwaitHealthy(w.Machines...)
					gap := w.LongestGap()
					if worst = max(worst, gap); gap > tt.gap {
						t.Errorf("trial %d has a gap of %v at %v", trial, gap, time.Now())
					}
				}
				if w.Strays() > 0 {
					t.Errorf("%d announcements came from a node that was not the owner", w.Strays())
				}
				t.Logf("%d trials, %d takeovers, longest gap %v", *trialCount, w.Takeovers(), worst)
			})
		})
	}
}
