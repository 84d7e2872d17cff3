package identity

// A FindingKind is a type of identity problem.
type FindingKind string

// Kinds of findings.
const (
	// FindingCloned means that two processes hold the identity at the same time.
	FindingCloned FindingKind = "two_holders"
	// FindingMoved means that the identity was moved from this machine to another one.
	FindingMoved FindingKind = "moved"
	// FindingRolledBack means that the node's disk has less than the node had acknowledged.
	FindingRolledBack FindingKind = "rolled_back"
	// FindingDiverged means that the node's replicated state differs from another node's at the
	// same version.
	FindingDiverged FindingKind = "diverged"
	// FindingSuperseded means that the cluster was recovered without the node and is in a later
	// epoch.
	FindingSuperseded FindingKind = "succeeded"
)

// A Finding is a problem of a node that only its peers can detect. Every kind except
// FindingDiverged stops the node from voting and from owning addresses.
type Finding struct {
	Node string      `json:"node"` // node ID
	Kind FindingKind `json:"kind"`
	// Text describes the problem for operators, and Hint says how to fix it.
	Text string `json:"text"`
	Hint string `json:"hint"`
}
