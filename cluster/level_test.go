package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/reports"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/oldcluster"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestRaiseCoversEveryMember(t *testing.T) {
	s, err := state.New().Apply(state.Command{At: time.Now(), Found: &state.BootstrapCommand{
		ClusterID: "c", Node: state.NodeRecord{ID: "lb1-00000001", Name: "lb1", Address: "192.0.2.1:7946"}, Heartbeat: time.Second,
	}}, 1)
	if err != nil {
		t.Fatal(err)
	}
	if s.Format != 1 || s.FeatureLevel() != 1 {
		t.Fatalf("format %d, level %d", s.Format, s.FeatureLevel())
	}
	s, err = s.Apply(state.Command{Join: &state.JoinCommand{Node: state.NodeRecord{ID: "lb2-00000002", Name: "lb2", Address: "192.0.2.2:7946"}, Trusted: true}}, 2)
	if err != nil {
		t.Fatal(err)
	}
	// One is admitted after the leader has looked.
	_, err = s.Apply(state.Command{Raise: &state.RaiseCommand{Level: 2, Nodes: []string{"lb1-00000001"}}}, 3)
	refusedWith(t, err, state.CodeNotReady)
	s, err = s.Apply(state.Command{Raise: &state.RaiseCommand{Level: 2, Nodes: []string{"lb1-00000001", "lb2-00000002"}}}, 3)
	if err != nil || s.Level != 2 || s.Format != 2 {
		t.Fatalf("%+v, %v", s, err)
	}
	_, err = s.Apply(state.Command{Join: &state.JoinCommand{Node: state.NodeRecord{ID: "lb3-00000003", Name: "lb3", Address: "192.0.2.3:7946"}, Trusted: true}}, 4)
	if r := refusedWith(t, err, state.CodeOlderMember); !strings.Contains(r.Message, "lb3 runs an older raftvip") {
		t.Errorf("message %q", r.Message)
	}
}

// A node that has met something newer keeps its log and its vote, but does not lead,
// also after a restart.
func TestNodeThatIsTooOldDoesNotLead(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var token pki.Token
		lb1, _ := startFirst(t, &token)
		testutil.Eventually(t, "leads", func() bool { return leading(lb1) != nil && lb1.State().Founded() })
		if level := lb1.State().Level; level != state.FeatureLevel {
			t.Errorf("founded at level %d", level)
		}
		future := lb1.group.Raft().Apply([]byte(`{"at":"2026-01-01T00:00:00Z","teleport":{}}`), 5*time.Second)
		if err := future.Error(); err != nil {
			t.Fatal(err)
		}
		check := func(m *member) {
			t.Helper()
			testutil.Eventually(t, "says why", func() bool { return strings.Contains(m.LogFault(), `unknown field "teleport"`) })
			if why := m.group.CampaignFault(); !strings.Contains(why, "older than its cluster") {
				t.Errorf("stands for election: %q", why)
			}
		}
		check(lb1)
		dir, address := lb1.dir, lb1.Advertise()
		lb1.stop()
		lb1, err := openMember(t, dir, address)
		if err != nil {
			t.Fatal(err)
		}
		// The lone voter asks nobody for its vote: it wins, reads its log, and stops there.
		check(lb1)
		if leading(lb1) != nil {
			t.Error("it leads with a log that it does not understand")
		}
	})
}

func TestOlderMemberKeepsTheLevel(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const old = 7
		all, _ := threeNodes(t)
		lb3 := all[2].Self().NodeID
		for _, m := range all {
			m.stop()
			if err := oldcluster.SetLevel(m.dir, old); err != nil {
				t.Fatal(err)
			}
		}
		for i, m := range all[:2] {
			var err error
			if all[i], err = openMember(t, m.dir, m.Advertise()); err != nil {
				t.Fatal(err)
			}
		}
		var leader *member
		testutil.Eventually(t, "a leader", func() bool { leader = leading(all[:2]...); return leader != nil })
		follower := all[0]
		if follower == leader {
			follower = all[1]
		}
		reportsFor := func(level int) {
			for range 10 {
				leader.reports.Put(SeenReport{Report: Report{NodeID: lb3, Level: level, Clock: time.Now()}})
				time.Sleep(reports.Interval)
			}
		}
		track := state.Command{Track: &state.TrackCommand{Service: "haproxy.service", Tracked: true}}

		reportsFor(old)
		if r := refusedWith(t, leader.Apply(t.Context(), track), state.CodeOlderMember); !strings.Contains(r.Message, "lb3 runs an older raftvip") {
			t.Errorf("message %q", r.Message)
		}
		join := JoinRequest{NodeID: store.NewNodeID("lb4"), Name: "lb4", Address: "127.0.0.1:1", Clock: time.Now(), Level: state.BaseLevel - 1}
		err := follower.client.Call(t.Context(), leader.Advertise(), pathJoin, join, nil)
		refusedWith(t, err, state.CodeOlderMember)
		if err := leader.Apply(t.Context(), state.Command{Drain: &state.DrainCommand{NodeID: lb3, Drained: true}}); err != nil {
			t.Fatal(err)
		}
		if got := leader.State().FeatureLevel(); got != old {
			t.Fatalf("level %d beside a member of level %d", got, old)
		}

		reportsFor(state.BaseLevel)
		if err := leader.Apply(t.Context(), track); err != nil || leader.State().FeatureLevel() != state.BaseLevel {
			t.Errorf("level %d after its upgrade: %v", leader.State().FeatureLevel(), err)
		}
	})
}
