package policy

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

const (
	// lastOwnerReplies is how long the first leader waits for a heartbeat reply of the last owner, and
	// lastOwnerReports how long for its report, its checks and the hand-over.
	lastOwnerReplies = 50 * time.Millisecond
	lastOwnerReports = time.Second
)

// AfterRestart amends a decision of the first leader after a restart of all nodes, which has led for the
// given time. Chance decides that election. The last owner still has the connections and the newest
// data, so it gets the group back unless it is worse than its rival: the target of d, or else the leader.
func AfterRestart(d Decision, led time.Duration, rival, last Node) Decision {
	eligible, _ := Eligible(last)
	_, harmful := HarmOf(rival, last)
	starting := led < lastOwnerReplies || last.Connected && led < lastOwnerReports
	// A node that restarts sooner can still get the last report of the owner's previous process.
	staysBarred := last.barred() != "" && !last.IsStopping()
	switch {
	case d.To == last.ID || d.Release || staysBarred:
	case eligible && !harmful && last.Priority >= rival.Priority && last.Settling == "":
		d = Decision{Transfer: true, To: last.ID, Cause: cause.OwnedBefore, Reason: cause.OwnedBefore.Text(last.name()), NextCheck: idleCheck}
	case !eligible && starting:
		d = Decision{Release: true, Reason: "waiting for " + last.name() + ", which was the owner before the restart", NextCheck: lastOwnerReplies / 5}
	}
	// A target refuses until its start-up hold ends, which takes one more exchange with this leader.
	if left := lastOwnerReports - led; d.Transfer && left > 0 {
		d.Release, d.NextCheck = true, min(d.NextCheck, left)
	}
	return d
}

// AfterReturn amends a decision of a node that is elected just after its start, and has led for the given time.
// Its peer may have stood in, which the history does not show yet. That peer has the connections and the
// newest data, so it keeps the group even if its lease has lapsed for a moment.
func AfterReturn(d Decision, led time.Duration, self Node, nodes []Node) Decision {
	at := slices.IndexFunc(nodes, func(n Node) bool { return !n.Self && !n.Witness && n.Connected })
	if len(nodes) != 2 || at < 0 {
		return d
	}
	peer := nodes[at]
	eligible, _ := Eligible(peer)
	_, harmful := HarmOf(self, peer)
	switch hasReported := peer.ReportAge <= led; {
	case hasReported && peer.holds() && eligible && !harmful:
		return Decision{Transfer: true, To: peer.ID, Cause: cause.OwnedBefore, Reason: cause.OwnedBefore.Text(peer.name()), NextCheck: idleCheck}
	case !hasReported && led < ReadyGrace && !d.Transfer && !d.Release:
		return Decision{Release: true, Reason: "waiting for the report of " + peer.name() + ", which may have stood in", NextCheck: lastOwnerReplies / 5}
	}
	return d
}

func (n Node) holds() bool { return n.Owning || n.Lapsed }
