package policy

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const masterDown = 3600 * ms

// A scene describes a node at a time. owned is for how long it has owned, or negative on a standby.
type scene func(n *Node, now, owned time.Duration)

// play runs the policy on the nodes a, b and so on for ten minutes. a is preferred, and takes over at 0.
// It returns the times of the moves, and the last description of a loop.
func play(count int, describe scene) (moves []time.Duration, loop string) {
	const start = time.Hour // a clock is never 0
	patience := make([]Patience, count)
	var s State
	owner, took := 0, start
	for now := start; now < start+10*time.Minute; now += 100 * ms {
		nodes := make([]Node, count)
		for i := range nodes {
			nodes[i] = node(string(rune('a'+i)), 110-i, aged(0))
			n, owned := &nodes[i], -sec
			n.MasterDown, n.CheckCycle, n.GaveUp = masterDown, 1500*ms, patience[i].GaveUp(now)
			if i == owner {
				owned = now - took
			}
			describe(n, now-start, owned)
			if n.Hooks.Ended > 0 {
				n.Hooks.Ended += start
			}
			if n.Hooks.Waited > 0 {
				n.Hooks.Waited += start
			}
		}
		if now == took {
			patience[owner].Took(now, nodes[owner])
		}
		var d Decision
		s, d = Step(s, now, nodes[owner].ID, true, nodes)
		if d = patience[owner].Review(now, d, nodes[owner], nodes); d.Loop != "" {
			loop = d.Loop
		}
		if d.Transfer {
			patience[owner].Left(now, nodes[owner], d)
			moves, owner, took = append(moves, now-start), int(d.To[0]-'a'), now+100*ms
		}
	}
	return moves, loop
}

func (n *Node) copyData(when bool) {
	if when {
		n.Hooks.Preparing = "notify_backup of DB"
	}
}

func (n *Node) failCheck(when bool) {
	if when {
		n.Degraded, n.Priority, n.Penalty = true, n.Priority-20, n.Penalty+20
		n.Failures = append(n.Failures, Failure{Source: Script, Name: "chk", Effect: LowersPriority})
	}
}

func (n *Node) failService(when bool) {
	if when {
		down("haproxy")(n)
	}
}

func (n *Node) failURL(when bool) {
	if when {
		n.Failures = append(n.Failures, Failure{URL, "http://localhost/", RanksLast, 3 * sec})
	}
}

func (n *Node) fault(when bool) {
	if when {
		n.Faults = []string{"script alive failed"}
		n.Failures = append(n.Failures, Failure{Source: Script, Name: "alive", Effect: MayNotOwn})
	}
}

// masterHook runs for a time after each takeover.
func (n *Node) masterHook(now, owned, takes time.Duration) {
	n.Hooks.Running = 0 <= owned && owned < takes
	if owned >= takes {
		n.Hooks.Ended = now - owned + takes
	}
}

func within(t, from, to time.Duration) bool { return from <= t && t < to }

func TestOnlyMovesAwayFromAFailureAreFast(t *testing.T) {
	away := func(n *Node, now time.Duration) bool { return n.ID == "a" && within(now, 30*sec, 40*sec) }
	for _, c := range []struct {
		name     string
		describe scene
		want     []time.Duration
	}{
		{"a fault and the return", func(n *Node, now, _ time.Duration) { n.fault(away(n, now)) }, []time.Duration{30 * sec, 40*sec + masterDown}},
		{"a weighted check and the return", func(n *Node, now, _ time.Duration) { n.failCheck(away(n, now)) }, []time.Duration{30 * sec, 40*sec + masterDown}},
		{"beside a check that fails everywhere", func(n *Node, now, _ time.Duration) {
			n.failCheck(true)
			n.failCheck(away(n, now))
		}, []time.Duration{30 * sec, 40*sec + masterDown}},
		{"preempt_delay and slow hooks add to the wait", func(n *Node, now, _ time.Duration) {
			n.fault(away(n, now))
			n.PreemptDelay, n.Hooks.Running = 5*sec, n.ID == "a" && within(now, 40*sec, 50*sec)
		}, []time.Duration{30 * sec, 55*sec + masterDown}},
		{"a failback waits for a retry, which does not restart preempt_delay", func(n *Node, now, _ time.Duration) {
			n.fault(away(n, now))
			n.PreemptDelay, n.Hooks.Retrying = 80*sec, now%time.Minute < 5*sec
		}, []time.Duration{30 * sec, 125 * sec}},
		{"a failback waits for a copy of any length", func(n *Node, now, _ time.Duration) {
			n.fault(away(n, now))
			n.failCheck(true)
			n.copyData(n.ID == "a" && within(now, 40*sec, 400*sec))
		}, []time.Duration{30 * sec, 400*sec + masterDown}},
		{"a weighted check does not wait for a copy", func(n *Node, now, owned time.Duration) {
			n.copyData(owned < 0)
			n.failCheck(n.ID == "a" && now >= 90*sec)
		}, []time.Duration{90 * sec}},
		{"nor if another check fails on the standby", func(n *Node, now, owned time.Duration) {
			n.copyData(owned < 0)
			if n.failCheck(n.ID == "a" && now >= 90*sec); n.ID == "b" {
				n.Degraded, n.Penalty, n.Failures = true, 50, Failures{{Source: Script, Name: "side", Effect: LowersPriority}}
			}
		}, []time.Duration{90*sec + masterDown}},
		{"a failure ends the wait", func(n *Node, now, _ time.Duration) {
			n.fault(away(n, now))
			n.failCheck(n.ID == "b" && now >= 41*sec)
		}, []time.Duration{30 * sec, 41 * sec}},
		{"a node without the others' file does not preempt", func(n *Node, now, _ time.Duration) {
			n.fault(away(n, now) || n.ID == "b" && now >= 99*sec)
			if n.ID == "a" {
				n.Lacks = "checks"
			}
		}, []time.Duration{30 * sec, 99 * sec}},
		{"a hook restarts the service", func(n *Node, now, owned time.Duration) {
			n.masterHook(now, owned, 3*sec)
			n.failService(within(owned, sec, 3500*ms))
		}, nil},
		{"the service stays down after the hook", func(n *Node, now, owned time.Duration) {
			n.masterHook(now, owned, 3*sec)
			n.failService(n.ID == "a" && now >= sec)
		}, []time.Duration{4 * sec}},
		{"a hanging hook does not keep a dead service", func(n *Node, now, owned time.Duration) {
			n.masterHook(now, owned, time.Minute)
			n.failService(n.ID == "a" && now >= sec)
		}, []time.Duration{11 * sec}},
		{"the wait for the previous owner's hooks is no part of the limit", func(n *Node, now, owned time.Duration) {
			n.masterHook(now, owned, time.Minute)
			if n.Hooks.Waiting = now < 30*sec; !n.Hooks.Waiting {
				n.Hooks.Waited = 30 * sec
			}
			n.failService(n.ID == "a")
		}, []time.Duration{40 * sec}},
		{"without hooks, a new owner's service is left at once", func(n *Node, now, _ time.Duration) {
			n.failService(n.ID == "a" && now >= 100*ms)
		}, []time.Duration{100 * ms}},
		{"the owner's URL needs a backend on the standby, which returns", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || !within(now, 30*sec, 40*sec)
			n.failURL(n.ID == "a" && within(now, 31*sec, 42*sec))
		}, nil},
		{"the URL keeps failing after that return", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || !within(now, 30*sec, 40*sec)
			n.failURL(n.ID == "a" && now >= 31*sec)
		}, []time.Duration{39900*ms + afterReturn}},
		{"the owner's link to its peer and its backends flaps", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || now < 30*sec || (now-30*sec)%(4*sec) >= 2*sec
			n.failURL(n.ID == "a" && now >= 31*sec)
		}, []time.Duration{36 * sec}},
		{"each failure of the URL gets that time", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || !within(now, 10*sec, 20*sec) && !within(now, 30*sec, 40*sec)
			n.failURL(n.ID == "a" && (within(now, 11*sec, 22*sec) || within(now, 31*sec, 42*sec)))
		}, nil},
		{"a URL that fails after that return is left at once", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || !within(now, 30*sec, 40*sec)
			n.failURL(n.ID == "a" && now >= 41*sec)
		}, []time.Duration{41 * sec}},
		{"so is a dead service", func(n *Node, now, _ time.Duration) {
			n.Connected = n.ID == "a" || !within(now, 30*sec, 40*sec)
			n.failURL(n.ID == "a" && now >= 31*sec)
			n.failService(n.ID == "a" && now >= 31*sec)
		}, []time.Duration{40 * sec}},
		{"a check needs the address", func(n *Node, now, _ time.Duration) { n.failCheck((n.ID == "a") == (now < sec)) }, nil},
	} {
		if got, loop := play(2, c.describe); !slices.Equal(got, c.want) || loop != "" {
			t.Errorf("%s: moves at %v, want %v; loop %q", c.name, got, c.want, loop)
		}
	}
}

func TestLoopsBackOff(t *testing.T) {
	for name, describe := range map[string]scene{
		"a check fails on each holder": func(n *Node, _, owned time.Duration) { n.failCheck(owned > 0) },
		"a slow check":                 func(n *Node, _, owned time.Duration) { n.CheckCycle = 3 * sec; n.failCheck(owned > 3*sec) },
		"a slow URL":                   func(n *Node, _, owned time.Duration) { n.failURL(owned > 3*sec) },
		"the preferred one, after 3 s": func(n *Node, _, owned time.Duration) { n.failCheck(owned > 3*sec && n.ID == "a") },
		"only on the preferred holder": func(n *Node, _, owned time.Duration) { n.failCheck(owned > 0 && n.ID == "a") },
		"a fault of the preferred one": func(n *Node, _, owned time.Duration) { n.fault(owned > 0 && n.ID == "a") },
		"a hook breaks the service":    func(n *Node, _, owned time.Duration) { n.HasMasterHook = true; n.failService(owned > 0) },
	} {
		for _, count := range []int{2, 3} {
			moves, loop := play(count, describe)
			early := slices.IndexFunc(moves, func(at time.Duration) bool { return at > moves[0]+20*sec })
			if early < 1 || early > 4 || len(moves) > 12 || loop == "" {
				t.Errorf("%s, %d nodes: moves at %v; loop %q", name, count, moves, loop)
			}
		}
	}
}

func TestServiceThatNoHookTouchesIsAlwaysLeft(t *testing.T) {
	moves, loop := play(2, func(n *Node, now, owned time.Duration) { n.failService(owned >= 900*ms && now < 10*sec) })
	if len(moves) != 10 || loop == "" {
		t.Errorf("moves at %v, want one a second; loop %q", moves, loop)
	}
}

func TestMoveAfterWhichTheOwnerServedIsNoLoop(t *testing.T) {
	for name, fail := range map[string]func(*Node, bool){"service": (*Node).failService, "weighted check": (*Node).failCheck} {
		moves, _ := play(2, func(n *Node, now, owned time.Duration) {
			n.HasMasterHook = true
			n.masterHook(now, owned, 100*ms)
			fail(n, owned >= 2900*ms && now < time.Minute)
		})
		if len(moves) != 20 {
			t.Errorf("%s: moves at %v, want one every 3 s", name, moves)
		}
	}
}

func TestAnotherFailureEndsThePauseOfALoop(t *testing.T) {
	for _, fail := range []func(*Node, bool){(*Node).failService, (*Node).fault} {
		moves, _ := play(2, func(n *Node, now, owned time.Duration) {
			n.failCheck(owned > 0)
			fail(n, owned > 0 && now == 200*sec)
		})
		if !slices.Contains(moves, 200*sec) {
			t.Errorf("moves at %v, want one at 200 s", moves)
		}
	}
}

func TestTargetThatLosesElectionsIsTriedEverLessOften(t *testing.T) {
	self := func(n *Node) { n.Self = true }
	var m Misses
	var tried []time.Duration
	for now := sec; now < time.Minute; now += sec {
		if rest, loop := m.Without(now, []Node{node("a", 100, self), node("b", 150)}); len(rest) == 2 {
			m.Tried(now, "b")
			tried = append(tried, now)
		} else if !strings.HasPrefix(loop, "b did not become the leader") {
			t.Fatalf("the loop is %q", loop)
		}
	}
	if want := []time.Duration{sec, 2 * sec, 7 * sec, 17 * sec, 37 * sec}; !slices.Equal(tried, want) {
		t.Errorf("tried at %v, want %v", tried, want)
	}
	if rest, _ := m.Without(38*sec, []Node{node("a", 100, self, drained), node("b", 150)}); len(rest) != 2 {
		t.Error("a leader that cannot own leaves out its only successor")
	}
	m.Led("b")
	if rest, _ := m.Without(38*sec, []Node{node("a", 100, self), node("b", 150)}); len(rest) != 2 {
		t.Error("a node that has led is still left out")
	}
}

func TestHarmOfAPlannedMove(t *testing.T) {
	for _, c := range []struct {
		want   string
		target func(*Node)
	}{
		{"", func(*Node) {}},
		{"service haproxy is down on b", func(n *Node) { n.failService(true) }},
		{"check http://localhost/ fails on b", func(n *Node) { n.failURL(true) }},
		{"b can add 1 of 2 addresses (no link), fewer than a", func(n *Node) { n.Coverage = Coverage{Wanted: 2, Missing: 1, Reason: "no link"} }},
		{"a check fails on b (chk)", func(n *Node) { n.failCheck(true); n.Lowered = "chk" }},
		{"", func(n *Node) { n.failCheck(true); n.HasMasterHook = true }},
	} {
		nodes := []Node{node("a", 100), node("b", 90, c.target)}
		if harm, harmful := HarmOfLeaving(nodes, "a"); harm.Why != c.want || harmful != (c.want != "") {
			t.Errorf("got %q, want %q", harm.Why, c.want)
		}
		if harm, harmful := HarmOfLeaving(append(nodes, node("c", 80)), "a"); harmful {
			t.Errorf("beside a healthy node: %q", harm.Why)
		}
	}
}
