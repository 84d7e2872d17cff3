// Package advertise chooses the address that a node listens on and the address that it advertises
// to the other nodes.
//
// The advertised address is never a virtual address, because a virtual address can move to another
// node. A [Follower] advertises a new address when the host loses the current one.
package advertise
