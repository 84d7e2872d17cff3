package group

import (
	"context"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/state"
)

// A leader needs no disk to keep its lease, but cannot vote without one. So it gives up its term only if
// another node can take over without that vote.

// diskOptions are the parts of Options that concern a leader with a bad disk.
type diskOptions struct {
	try         func() string     // Options.TryDisk
	replaceable func(*Group) bool // Options.Replaceable
}

// replaceable reports whether the addresses would get an owner without this leader's vote.
func (g *Group) replaceable() bool {
	switch {
	case g.fence.grant().LAN:
		return true // a stand-in needs no vote
	case g.disk.replaceable != nil:
		return g.disk.replaceable(g)
	}
	return len(g.otherVoters()) > len(g.Voters())/2
}

// refuseUnwritable keeps a leader that cannot be replaced from a step that needs its disk, if that would fail.
func (g *Group) refuseUnwritable() error {
	grant, fault := g.fence.grant(), ""
	switch {
	case grant.Unsaved && !grant.LAN:
		fault = "it has not saved the third vote"
	case g.disk.try != nil && g.raft.State() == raft.Leader && !g.replaceable():
		fault = g.disk.try()
	}
	if fault == "" {
		return nil
	}
	return state.Refuse(state.CodeNotReady, "repair the leader's disk, and try again",
		"the leader cannot write its data directory, and no other node could take over: %s", fault)
}

// refuseUnstored explains a write that has failed, and so has ended this node's term. No other voter has the
// entry, so the caller may ask the next leader. A stand-in is none.
func (g *Group) refuseUnstored(err error) error {
	code := state.CodeNotLeader
	if g.fence.grant().LAN || len(g.otherVoters()) == 0 {
		code = state.CodeNotReady
	}
	return state.Refuse(code, `see "raftvip status" for the present owner; repair that disk, and try again`,
		"the change was not recorded, and %s has stepped down: %s", g.nameOf(g.self), err)
}

// resignToCandidate ends term when a vote request arrives, as Raft would if its main loop did not wait for
// the disk. Without a request the target's disk may hang too, and this node must keep its term.
func (g *Group) resignToCandidate(term uint64) error {
	if !pollUntil(context.Background(), g.trans.promise(), func() bool { return g.trans.askedTerm.Load() > term }) {
		return errTransferTimeout
	}
	g.resign(term, "a write to its disk has not returned")
	return nil
}

// stalled reports whether Raft's main loop or this candidate's vote has waited for the disk for a third of a timeout.
func (g *Group) stalled() bool {
	waited := g.trans.loop.turnAge()
	if c := g.trans.campaignIn(g.raft.CurrentTerm()); c != nil && c.writing() {
		waited = max(waited, g.now()-c.began)
	}
	return waited > g.trans.promise()/3
}
