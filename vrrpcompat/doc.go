// Package vrrpcompat implements VRRP version 3 (RFC 9568) and version 2 (RFC 3768) in a way that
// interoperates with keepalived. [Advertisement] encodes packets, [Expect] validates received ones,
// and [Machine] is the state machine of one virtual router.
//
// The package is pure: it has no socket, clock, goroutine or log. The caller passes times from any
// monotonic clock. Package vrrpnet adds the sockets and timers.
//
// The RFC's state "Active" is called Master here, as in keepalived's configuration and notify
// scripts.
//
// In hybrid mode, a whole raftvip cluster acts as one VRRP router. Raft chooses the node that may
// advertise; that node is "entitled". The other cluster members are its "fellows". The Machine
// decides whether the entitled node is master among the routers outside the cluster. See
// [Machine.BecomeOwner].
package vrrpcompat
