package group

// UpToDate reports whether State reflects every change that was acknowledged so far. That requires a
// lease, unless this node is a majority alone: a leader that was frozen or partitioned may have been
// replaced without knowing it (Raft thesis, 6.4.1).
func (g *Group) UpToDate() bool {
	term, until := g.fence.until()
	if g.now() < until {
		return true
	}
	majorityAlone := len(g.Voters()) == 1 || g.fence.grant().Held
	return term != 0 && majorityAlone
}
