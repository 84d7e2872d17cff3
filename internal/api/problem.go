package api

import "net/netip"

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
	// Node, Groups, Address and Interface are the subject. Each is omitted if it does not apply.
	Node      string     `json:"node,omitempty"`
	Groups    []string   `json:"groups,omitempty"`
	Address   netip.Addr `json:"address,omitzero"`
	Interface string     `json:"interface,omitempty"`
	// Text says what is wrong. Fix says what to do, unless Text does.
	Text string `json:"text"`
	Fix  string `json:"fix,omitempty"`
}

// String returns the problem as a line of Status.Warnings.
func (p Problem) String() string {
	if p.Fix == "" {
		return p.Text
	}
	return p.Text + "; " + p.Fix
}
