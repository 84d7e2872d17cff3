// Package beat coalesces Raft heartbeats. A beat is one message from one node to another, for all
// groups that the sender leads, and all beats follow one schedule. This reduces wake-ups, which are
// the main cost of an idle node.
//
// For each group, a beat and its reply mean exactly what an ordinary heartbeat and its reply mean.
// The lease rules do not know about beats.
package beat
