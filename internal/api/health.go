package api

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
	// Reason is the worst cause, or says which node serves if there is no cause.
	Reason string `json:"reason"`
	// Causes lists all reasons why the state is not "healthy", worst first.
	Causes []Cause `json:"causes,omitempty"`
}

// String returns the verdict as the first line of a report.
func (h Health) String() string { return string(h.State) + ": " + h.Reason }

// Cause is one reason why a cluster is not healthy.
type Cause struct {
	State  HealthState `json:"state"`
	Reason string      `json:"reason"`
}
