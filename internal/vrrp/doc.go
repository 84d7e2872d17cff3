// Package vrrp runs the instances that speak VRRP (RFC 9568) and decides when their addresses are
// up.
//
// Hybrid runs the "vrrp hybrid" instances, whose virtual routers are subordinate to the Raft lease.
// It can keep an address down that the lease permits, but never brings one up without the lease.
// Each such instance has a slot with its own gate and address reconciler.
//
// Plain runs the "vrrp only" instances without Raft, as keepalived does.
package vrrp
