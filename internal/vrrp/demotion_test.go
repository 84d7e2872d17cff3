package vrrp

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

func TestDemotion(t *testing.T) {
	// Each letter is a second. The master is this node (M), a member (m) or a peer (p). The service is up (u), new (n),
	// down (d), down while hooks run (h), or down while a member is better (b). "1" is the lowest priority.
	for _, tt := range []struct {
		name                  string
		hook                  bool
		tolerated             time.Duration
		master, service, want string
	}{
		{"a dead service, and its return", false, 0, "MMMMppppM", "uddddnnuu", "...1111.."},
		{"a short restart", false, 0, "MMMM", "uddn", "...."},
		{"slow advertisements cover a restart", false, 2 * time.Second, "MMMM", "uddn", ".11."},
		{"a backup does not preempt", false, 0, "ppppp", "ndndu", ".111."},
		{"a hand-over", false, 2 * time.Second, "MMMmmM", "ubbbnn", "......"},
		{"a hand-over that fails", false, 0, "MMMMMMM", "ubbbbbb", "......1"},
		{"a hook starts the service", true, 0, "ppMMMMMMMMMM", "dddhhhhhhddn", "............"},
		{"a hook starts nothing", true, 0, "pMMMMMMppp", "dddddddhdd", "......1111"},
		{"a hook gets another try when the peer dies", true, 0, "MMMMMMpMM", "dddddddhn", ".....11.."},
	} {
		var d demotion
		got := ""
		for i, s := range tt.service {
			d = d.step(time.Duration(i)*time.Second, demotionInputs{
				Services: Services{Down: s != 'u' && s != 'n', New: s == 'n', BetterMember: s == 'b', HasMasterHook: tt.hook, HooksBusy: s == 'h'},
				master:   tt.master[i] == 'M', memberIsMaster: tt.master[i] == 'm', tolerated: tt.tolerated,
			})
			got += map[bool]string{false: ".", true: "1"}[d.active]
		}
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestDemotionBesideAFailingPeer(t *testing.T) {
	// Each second, the service is up (u) or down (d), and peer a or b advertises a priority, or none does (-).
	for _, tt := range []struct {
		name, service, peer string
		heard               []uint8
		want                uint8
	}{
		{"a healthy peer", "ddd", "-aa", []uint8{0, 100, 100}, 1},
		{"a failing peer", "dddd", "-aa-", []uint8{0, 100, 40, 0}, 41},
		{"it recovers", "dddd", "-aaa", []uint8{0, 100, 40, 100}, 1},
		{"it can always preempt again", "ddd", "-aa", []uint8{0, 100, 99}, 99},
		{"it is still preferred", "ddd", "-aa", []uint8{0, 200, 180}, 150},
		{"another peer", "ddd", "-ab", []uint8{0, 100, 40}, 1},
		{"the service has run since", "dddudd", "-aa--a", []uint8{0, 200, 100, 0, 0, 100}, 1},
		{"a change before the failure", "uudd", "-a-a", []uint8{0, 100, 0, 90}, 1},
	} {
		var d demotion
		var in demotionInputs
		for i, priority := range tt.heard {
			now := time.Duration(i) * time.Second
			if tt.peer[i] != '-' {
				in.peer = vrrpnet.Speaker{Addr: netip.AddrFrom4([4]byte{192, 0, 2, tt.peer[i]}), Priority: priority, HeardAt: now}
			}
			in.Down = tt.service[i] == 'd'
			d = d.step(now, in)
		}
		if got := d.priority(150); got != tt.want {
			t.Errorf("%s: got %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestPriorityWithADeadService(t *testing.T) {
	for _, tt := range []struct {
		stage          config.Stage
		priority, want int
	}{{"", 150, 1}, {config.StageBeside, 150, 1}, {config.StageTakeOver, 254, 254}, {"", 255, 255}} {
		r := newRig(t)
		r.conf.Stage, r.conf.Instances[0].Priority, r.tracked.Down = tt.stage, tt.priority, true
		r.state.Instances = placement.InstancesOf(r.conf)
		if r.turn(true, false, false); int(r.last().st.Priority) != tt.want {
			t.Errorf("%+v: got %d", tt, r.last().st.Priority)
		}
	}
}
