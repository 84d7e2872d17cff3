// Package group runs one Raft group on one node. It applies the rules of the quorum lease to every
// Raft message, lets the best node campaign first, and transfers leadership. The right to own
// addresses originates here: only the group's [LeaseSink] is told when the lease is renewed or
// revoked.
//
// The package requires github.com/hashicorp/raft v1.8.0 exactly. It does not fork that library,
// but it writes three of its private fields through reflection, and it replaces its failure
// detection, leader lease and network transport. A program that resolves another version still
// compiles. [Open] then fails if one of the fields was renamed or changed its type, but it cannot
// detect a change in their meaning. DESIGN.md in this directory has the details.
package group
