// Package reports carries each node's report to the leader, and the reports of all nodes back. It grants no ownership.
// "Faults that hide until the next failure" in cluster/DESIGN.md has the reasons.
package reports

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/pauses"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// A Report is a node's status, which it sends to the leader every second and after each change.
// Only the newest report counts.
type Report struct {
	NodeID  string `json:"node_id"`
	Address string `json:"address"`
	// Applied is the state version that the node has applied and recorded on disk.
	Applied uint64 `json:"applied"`
	// Clock is the node's wall clock, which is used to detect wrong clocks.
	Clock time.Time `json:"clock"`
	// MinHeartbeat is the shortest heartbeat timeout that the node's guard, its tie-breaker and Auto.Floor allow. 0
	// means no limit.
	MinHeartbeat time.Duration `json:"min_heartbeat,omitempty"`
	// Auto is what the node knows about the pauses of members.
	Auto pauses.AutoHeartbeat `json:"auto_heartbeat,omitzero"`
	// Level is the feature level that the node supports.
	Level int `json:"level,omitempty"`
	// Run is the reporting process. At is the node's term and last log index.
	Run identity.Incarnation `json:"run,omitzero"`
	At  identity.Position    `json:"at,omitzero"`
	// StateIndex is the newest applied log entry, and StateHash the hash of the state after it.
	StateIndex uint64 `json:"state_index,omitempty"`
	StateHash  string `json:"state_hash,omitempty"`
	// Secret is the fingerprint of the secret that the node uses and has on disk. It is "" for a
	// cluster's first secret. OldSecret is set if the node still accepts the previous one.
	Secret    string `json:"secret,omitempty"`
	OldSecret bool   `json:"old_secret,omitempty"`
	// Disk says whether the node could write a vote.
	Disk store.DiskHealth `json:"disk,omitzero"`
	// Unheard are the live members that do not reply to the node.
	Unheard []Unheard `json:"unheard,omitempty"`
	// Leaving is the ID of the member that the node, as leader, is removing; see Exchange.SetLeaving.
	Leaving string `json:"leaving,omitempty"`
	// Stamp changes whenever the report has news. It is 0 if the node's version has no stamps.
	Stamp uint32 `json:"stamp,omitempty"`
	// Health is the health report for the leader's policy. This package does not interpret it.
	Health json.RawMessage `json:"hint,omitempty"`
}

// A Seen is a report and its age.
type Seen struct {
	Report
	// Age is the time since the leader received the report.
	Age time.Duration `json:"age"`
	// ClockOffset is how far the node's wall clock is ahead of the leader's.
	ClockOffset time.Duration `json:"clock_offset"`
	// Direct is set if the report came from the node itself, not through an earlier leader.
	Direct bool `json:"-"`
}

// A reportAnswer is the leader's reply to a report: the newest report of every node.
type reportAnswer struct {
	Reports []Seen `json:"reports"`
}

// An Unheard is a member that reports to the cluster's leader, but does not reply to the reporting
// node. Its vote could be missing in a failover.
type Unheard struct {
	Node string `json:"node"` // node ID
	// Group is the ID of an ownership group that the reporting node leads, and in which the member
	// acknowledges nothing. It is "" if the member cannot be reached at all.
	Group string `json:"group,omitempty"`
}

const (
	// maxHealth limits one node's health report in bytes, and maxAllHealth all of them together. The
	// leader's reply must stay far below MaxBody.
	maxHealth    = 256 << 10
	maxAllHealth = 1 << 20
	// maxFault limits the text of a disk fault, which has a path, and maxID the ID of a node or group.
	maxFault, maxID = 8 << 10, 128
)

// Check validates a report.
func Check(r Report) error {
	// Go can parse times that it cannot encode, and the report goes into the reply to every member.
	_, badClock := r.Clock.MarshalJSON()
	switch {
	case len(r.Health) > maxHealth:
		return fmt.Errorf("a health report of %d bytes; the limit is %d", len(r.Health), maxHealth)
	case r.MinHeartbeat < 0 || r.MinHeartbeat > state.MaxHeartbeat:
		return fmt.Errorf("min_heartbeat %s: must be 0 to %gs", r.MinHeartbeat, state.MaxHeartbeat.Seconds())
	case r.Applied > identity.MaxTerm || r.StateIndex > identity.MaxTerm || !r.At.Sane() || !r.Run.Start.Sane() || r.Run.Generation > identity.MaxTerm:
		return errors.New("a log entry or term is out of range")
	case len(r.StateHash) > 64 || len(r.Run.Boot) > 64 || len(r.Secret) > 64:
		return errors.New("a hash is too long")
	case len(r.Disk.Fault) > maxFault || len(r.Leaving) > maxID || len(r.Unheard) > state.MaxNodes ||
		slices.ContainsFunc(r.Unheard, func(u Unheard) bool { return len(u.Node) > maxID || len(u.Group) > maxID }):
		return errors.New("a text or list is too long")
	case badClock != nil:
		return fmt.Errorf("its clock: %w", badClock)
	case r.Address != "":
		return errors.Join(state.CheckAddress(r.Address), r.Auto.Check())
	}
	return r.Auto.Check()
}

// boundHealth drops the largest health reports until the rest fit into maxAllHealth.
func boundHealth(reports []Seen) []Seen {
	for {
		sum, largest := 0, -1
		for i, r := range reports {
			sum += len(r.Health)
			if largest < 0 || len(r.Health) > len(reports[largest].Health) {
				largest = i
			}
		}
		if sum <= maxAllHealth {
			return reports
		}
		reports[largest].Health = nil
	}
}
