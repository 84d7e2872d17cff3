package commands

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/audit"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// deadPoll is how often the leader checks for dead members.
	deadPoll = time.Second
	// minVoters is the number of voters that must answer before a dead voter is removed. Fewer
	// voters tolerate no failure, and the dead voter's return would restore that tolerance.
	minVoters = 3
)

// A liveness is what the leader knows of one member.
type liveness struct {
	node  state.NodeRecord
	voter bool
	heard bool
}

// A deadWatch measures for how long members have been silent during one term of this leader.
type deadWatch struct {
	term        uint64
	silentSince map[string]time.Duration // by node ID
}

// step updates the watch and returns a member that is due for removal. A drained node is never due,
// because its operator expects it to be away.
func (w *deadWatch) step(now time.Duration, term uint64, after time.Duration, members []liveness) (state.NodeRecord, bool) {
	silent, answering := make(map[string]time.Duration), 0
	for _, m := range members {
		since, known := w.silentSince[m.node.ID]
		switch {
		case m.heard && m.voter:
			answering++
		case m.heard, m.node.Drained:
		case known && term == w.term:
			silent[m.node.ID] = since
		default:
			silent[m.node.ID] = now
		}
	}
	w.term, w.silentSince = term, silent
	for _, m := range members {
		if since, ok := silent[m.node.ID]; ok && now-since >= after && (!m.voter || answering >= minVoters) {
			return m.node, true
		}
	}
	return state.NodeRecord{}, false
}

// RemoveDead removes members that have been silent for the remove_dead_after of this node's
// file, while this node leads. It returns when ctx ends.
func (mem *Members) RemoveDead(ctx context.Context) {
	ticks := wait.NewTicker(deadPoll)
	defer ticks.Stop()
	var watch deadWatch
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
		after := mem.View.File().Raft.RemoveDeadAfter
		if after == 0 || !mem.View.DefaultRaft().Status().Leading {
			watch = deadWatch{}
			continue
		}
		dead, due := watch.step(boottime.Now(), mem.View.DefaultRaft().Status().Term, after, mem.liveness())
		if !due {
			continue
		}
		delete(watch.silentSince, dead.ID) // after a refusal, wait the full time again
		_, _, err := mem.removeNode(ctx, api.NodeRequest{Node: dead.ID})
		audit.Record(mem.Log, "node-remove", err, "remove_dead_after", after, "dead", dead.Name)
	}
}

func (mem *Members) liveness() (members []liveness) {
	s, suffrages, reports := mem.Node.State(), mem.Node.Suffrages(), mem.View.Reports()
	answers := mem.View.Voters(s)
	for _, n := range s.SortedNodes() {
		reported := view.Alive(reports[n.ID])
		members = append(members, liveness{node: n, voter: suffrages[n.ID] == cluster.SuffrageVoter, heard: answers[n.Name] || reported})
	}
	return members
}
