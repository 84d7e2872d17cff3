package cause

import "strings"

// plainWords replaces the terms of Raft in stored reasons, whose wording cannot change.
var plainWords = strings.NewReplacer(
	StandIn.Text()+": ", "",
	QuorumBack.Text(), "enough nodes answer again",
	"quorum lost for good", "too many nodes were lost for good",
	"quorum lost for", "too few nodes for",
	"its peer stood in for", "its peer served alone for",
	"which led without owning", "which had not served",
	"no majority of the voters is responding", "too few nodes respond",
	"the lease is no longer backed by a majority of the voters", "too few nodes renew the lease",
	"this node is not the leader, and no leader is known", "the nodes had not agreed on an owner",
	"another node is the leader", "another node was chosen",
)

// Plain returns a reason as people read it. JSON has the stored one.
func Plain(reason string) string {
	if operatorsWords := Of(reason) == Transfer; operatorsWords {
		return reason
	}
	return plainWords.Replace(reason)
}
