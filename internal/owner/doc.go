// Package owner decides whether this node owns a group, and applies the decision in a safe order.
//
// It connects the lease of package cluster/group to the addresses of package vip. A Sink passes
// lease renewals and revocations to the gate on the caller's goroutine. The Owner loop opens the
// gate, has the addresses added and removed, and hands the group over to other nodes.
//
// The members' health reports reach the loop only through package policy. They can move a group,
// but they never permit what the lease does not.
package owner
