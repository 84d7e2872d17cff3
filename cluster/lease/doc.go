// Package lease computes the quorum lease: how long an owner may serve its addresses, and how long
// a voter must refuse other candidates. It is pure: it has no clock, goroutine, socket or logger.
// Instants are durations since boot (CLOCK_BOOTTIME) and are meaningful on one machine only.
//
// The safety argument, in short: the leader of term T sends a heartbeat at instant s of its own
// clock. A voter receives it later, and then helps no other node to become leader for the promise
// length P, measured on the voter's clock. If the voter acknowledges the heartbeat, the leader may
// count on that voter until s + L. This is safe because s precedes the start of the promise, and
// because L is shorter than P by more than the clock rates can differ. While a majority is under
// such a promise, no other node can win an election: it would need the vote of at least one of
// them. cluster/DESIGN.md has the full argument.
//
// No name of this package is stable, because neither docs/dev/embedding.md nor an example shows one. All
// may change in any release.
package lease
