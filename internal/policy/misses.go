package policy

import (
	"fmt"
	"slices"
	"time"
)

// firstMissPause is the pause after the second miss in a row. A single miss can be a lost message.
const firstMissPause = 5 * time.Second

// Misses counts the hand-overs that silenced the addresses, and whose target did not become the leader.
// The zero value knows of none.
type Misses struct {
	byTarget map[string]miss
}

type miss struct {
	count int
	at    time.Duration
}

func (m miss) pause() time.Duration { return doubled(firstMissPause, m.count-2) }

// Tried counts a hand-over as a miss, until Led says otherwise.
func (m *Misses) Tried(now time.Duration, target string) {
	recent := make(map[string]miss)
	for id, old := range m.byTarget {
		if now-old.at <= forgetAfter {
			recent[id] = old
		}
	}
	recent[target] = miss{count: recent[target].count + 1, at: now}
	m.byTarget = recent
}

// Refused counts a hand-over that failed before an election. [Retries] alone paces those of a leader with a failure.
func (m *Misses) Refused(now time.Duration, target string, nodes []Node) {
	if leaderWorks(nodes) {
		m.Tried(now, target)
	}
}

func leaderWorks(nodes []Node) bool {
	return fitnessOf(nodes) == servesAll && !slices.ContainsFunc(nodes, func(n Node) bool { return n.Self && n.Degraded })
}

// Led notes that a node has become the leader.
func (m *Misses) Led(target string) { delete(m.byTarget, target) }

// Without returns the nodes apart from those that must not be tried yet, and a text for Decision.Loop.
// A leader that does not serve everything has less to lose, so it pauses for firstMissPause at most.
// One that serves nothing leaves out a node only if it has another.
func (m *Misses) Without(now time.Duration, nodes []Node) (rest []Node, loop string) {
	if len(m.byTarget) == 0 {
		return nodes, ""
	}
	for _, n := range nodes {
		missed := m.byTarget[n.ID]
		pause := missed.pause()
		if !leaderWorks(nodes) {
			pause = min(pause, firstMissPause)
		}
		if now >= missed.at+pause {
			rest = append(rest, n)
			continue
		}
		loop = fmt.Sprintf("%s did not become the leader in %d hand-overs; the next one waits %s", n.name(), missed.count, inSeconds(pause))
	}
	if fitnessOf(nodes) == servesNothing && len(ranked(rest, "")) == 0 {
		return nodes, ""
	}
	return rest, loop
}
