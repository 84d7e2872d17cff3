package verdict

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// This file has the rules over the facts of the members, and of this daemon.

// NoQuorumFix is what to do when there is no quorum.
var NoQuorumFix = hint.Plain("to get the addresses back, start the missing nodes; if they run, see their status, or give their new addresses to raftvip node peers; " +
	"only if they are off and stay off, run raftvip recover (about 20 s; they must then join again); " +
	"next time, let one leave first, or use VRRP (docs/recovery.md#the-last-of-three)")

func thisProcess(j *judge) {
	if j.facts.NoIdentity {
		p := j.Add(NoIdentity, j.Node.Name, "this node is not in a cluster: %s", j.Phase)
		p.Fix = cmp.Or(hint.Plain(j.facts.MigrateHint), p.Fix)
	}
	if j.facts.LogOutputLost {
		j.addHere(logOutputLost, "the daemon could not write its last log line")
	}
	j.addHere(routeFailed, j.facts.RouteFaults...)
}

func thisMember(j *judge) {
	j.addHere(logFault, j.facts.LogFaults...)
	j.addHere(ownAddressLost, j.facts.LostAddresses...)
	j.addHere(placement, j.facts.PlacementWarnings...)
}

func quorum(j *judge) {
	if j.Cluster.Leader == "" && j.facts.QuorumLost && !j.Tiebreak.HasThirdVote() {
		j.Add(noQuorum, "", "no quorum").Fix = NoQuorumFix
	}
}

// memberFaults finds members with a wrong clock or an older version, and lost ones that are back.
func memberFaults(j *judge) {
	s := j.facts.State
	for _, m := range j.facts.Members {
		if m.ClockFault != "" {
			j.Add(clockRefused, m.Name, "cannot open new connections to %s: %s", m.Name, m.ClockFault)
		}
	}
	for _, r := range j.facts.Voting {
		if n, ok := s.Nodes[r.NodeID]; ok && max(r.Level, 1) < state.FeatureLevel {
			j.Add(olderVersion, n.Name, "%s runs an older raftvip: the cluster stays at feature level %d until that node is upgraded", n.Name, s.FeatureLevel())
		}
	}
	for _, l := range j.facts.Returned {
		j.Add(lostNodeBack, l.Name, "%s at %s is back, but the cluster was recovered without it, so it cannot vote or own addresses", l.Name, l.Address)
	}
}

// otherCluster reports the nodes of another cluster that has this cluster's secret.
func otherCluster(j *judge) {
	strangers := j.facts.Strangers
	if len(strangers) == 0 {
		return
	}
	var names []string
	for _, address := range slices.Sorted(maps.Keys(strangers)) {
		names = append(names, strangers[address]+" at "+address)
	}
	j.Add(secondCluster, "", "a second cluster has this secret, and both may answer: it has %s, and this one lists %s",
		strings.Join(names, ", "), strings.Join(j.facts.State.NodeNames(), ", "))
}

// failoverRisks finds what does no harm now, but would delay or prevent the next failover.
func failoverRisks(j *judge) {
	s := j.facts.State
	for _, r := range j.facts.Voting {
		n, member := s.Nodes[r.NodeID]
		if !member || !r.Recent {
			continue
		}
		for _, u := range r.Unheard {
			other, member := s.Nodes[u.Node]
			if member && u.Group == "" {
				j.Add(peerUnreachable, n.Name, "%s cannot reach %s, and could not get its vote in a failover", n.Name, other.Name)
			} else if g, ok := s.Groups[u.Group]; member && ok {
				j.Add(absentFromGroup, other.Name, "%s does not take part in group %s, and does not count towards its majority", other.Name, g.Name).Groups = []string{g.Name}
			}
		}
		if !r.DiskFails && r.DiskFull {
			j.Add(diskFull, n.Name, "the disk of %s is full: failovers work only while the room that raftvip has reserved lasts", n.Name)
		}
		if !r.DiskFails && r.SlowWrite > 0 {
			j.Add(slowDisk, n.Name, "%s has a slow disk: a write takes %s, and delays a failover that needs its vote", n.Name, display.Duration(r.SlowWrite.Round(10*time.Millisecond)))
		}
	}
}
