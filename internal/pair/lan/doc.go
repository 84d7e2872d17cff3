// Package lan is the tie-breaker of a pair that has nothing but its LAN. A node without its peer may
// own while the gateway answers it, if no other machine answered for the addresses first.
//
// That is a guess, because a dead peer looks like one that is cut off. It gives a lease, but never a
// vote or a commit. ../DESIGN.md has the rules, and docs/safety.md the faults that defeat them.
package lan
