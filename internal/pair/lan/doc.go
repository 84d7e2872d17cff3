// Package lan is the tie-breaker of a pair that has nothing but its LAN. A node without its peer
// advertises what it serves. It may own while it has evidence that it is not the one that is cut
// off, if the peer neither advertises nor answers for the addresses.
//
// That is a guess, because a dead peer looks like one that is cut off. It gives a lease, but never a
// vote or a commit. ../DESIGN.md has the rules, and docs/safety.md the faults that defeat them.
package lan
