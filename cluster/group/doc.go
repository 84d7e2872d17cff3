// Package group runs one Raft group on one node. It applies the rules of the quorum lease to every
// Raft message, lets the best node campaign first, and transfers leadership. The right to own
// addresses originates here: only the group's [LeaseSink] is told when the lease is renewed or
// revoked.
//
// The package uses github.com/hashicorp/raft through its public API. It stops that library's timers,
// and replaces its failure detection, heartbeats, leader lease and network transport. DESIGN.md in
// this directory has the details.
//
// The stable names are those that docs/dev/embedding.md and the examples show: [LeaseSink], [Group.Raft],
// [Group.Transfer], [Group.Apply], [Group.Barrier] and [Group.SetServer]. All other names may change in any
// release.
package group
