package group

// Current reports whether State reflects every change that was acknowledged so far. That requires a
// lease, unless this node is a majority alone: a leader that was frozen or partitioned may have been
// replaced without knowing it (Raft thesis, 6.4.1).
func (g *Group) Current() bool {
	term, until := g.fence.until()
	return g.now() < until || term != 0 && (len(g.Voters()) == 1 || g.fence.grant().Held)
}
