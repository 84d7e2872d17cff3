// Package pair gives a cluster of two nodes a third vote, which at most one of them holds.
//
// A Keeper decides when this node takes, gives and returns the vote, and records that on disk. The
// Raft groups read the result from a Vote. DESIGN.md has the protocol and the safety argument.
package pair
