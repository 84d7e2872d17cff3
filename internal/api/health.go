package api

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/api/hint"
)

// A HealthState says whether clients are served.
type HealthState string

const (
	// Healthy means that clients are served, and stay served if one node fails.
	Healthy HealthState = "healthy"
	// Degraded means that the addresses answer, but a check fails on their owner, a member is
	// missing, or the next failure would be an outage.
	Degraded HealthState = "degraded"
	// Unknown means that this node cannot tell whether the addresses answer.
	Unknown HealthState = "unknown"
	// Outage means that an address does not answer, or that the wrong machine answers for it.
	Outage HealthState = "outage"
)

// HealthStates lists the states, worst first.
var HealthStates = []HealthState{Outage, Unknown, Degraded, Healthy}

// Health is the verdict on a Status.
type Health struct {
	// State is "healthy", "degraded", "unknown" or "outage".
	State HealthState `json:"state"`
	// Reason is the worst cause, or describes Maintenance, or says which node serves if there is no cause.
	Reason string `json:"reason"`
	// Summary is the first line of raftvip status after the state. It says who serves, or that nobody does, or that this
	// node cannot tell, and then the worst cause.
	Summary string `json:"summary,omitempty"`
	// Causes lists all reasons why the state is not "healthy", worst first.
	Causes []Cause `json:"causes,omitempty"`
	// Maintenance is set if the state is "degraded" only because nodes are drained. Clients are served then.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
}

// Maintenance describes planned work.
type Maintenance struct {
	Nodes []DrainedNode `json:"nodes"`
	// Failover is true if the other nodes would survive the loss of the owner.
	Failover bool `json:"failover"`
	// Fix says how to end the maintenance.
	Fix hint.Hint `json:"fix"`
}

// A DrainedNode is a node that an operator has drained in all groups.
type DrainedNode struct {
	Name string `json:"name"`
	// Since is omitted if no running daemon has seen the drain begin.
	Since time.Time `json:"since,omitzero"`
}

// String returns the verdict as the first line of a report.
func (h Health) String() string { return string(h.State) + ": " + cmp.Or(h.Summary, h.Reason) }

// Cause is one reason why a cluster is not healthy.
type Cause struct {
	State  HealthState `json:"state"`
	Reason string      `json:"reason"`
}

// A Severity says how a problem affects clients. All but "warning" are also a HealthState.
type Severity string

// Warning is the severity of a problem that leaves the cluster healthy.
const Warning Severity = "warning"

// Problem is one thing that is wrong. docs/problems.md lists the codes.
type Problem struct {
	// Code names the kind of problem, and does not change between releases.
	Code string `json:"code"`
	// Severity is "outage", "unknown", "degraded" or "warning".
	Severity Severity `json:"severity"`
	// Exit is the exit code that the problem gives raftvip status. It is omitted if 0.
	Exit int `json:"exit_code,omitempty"`
	// Planned is true if the drain of a node explains the problem.
	Planned bool `json:"planned,omitempty"`
	// Node, Groups, Address and Interface are the subject. Each is omitted if it does not apply.
	Node      string     `json:"node,omitempty"`
	Groups    []string   `json:"groups,omitempty"`
	Address   netip.Addr `json:"address,omitzero"`
	Interface string     `json:"interface,omitempty"`
	// Text says what is wrong. Fix says what to do, unless Text does.
	Text string    `json:"text"`
	Fix  hint.Hint `json:"fix,omitzero"`
}

// String returns the problem as a line of Status.Warnings.
func (p Problem) String() string {
	if p.Fix.IsZero() {
		return p.Text
	}
	return p.Text + "; " + p.Fix.String()
}
