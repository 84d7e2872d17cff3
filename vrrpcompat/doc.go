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
// advertise; that node is "entitled". The Machine decides whether the entitled node is master among
// the routers outside the cluster. See [Machine.BecomeOwner].
//
// The stable names are those that docs/dev/embedding.md and the examples show: [NewMachine],
// [MachineConfig] with Version, Priority, Interval and Source, [Machine] with Startup, Deadline, Expire,
// Receive and State, [Action], [SendAdvertisement] with Priority, the types [BecomeMaster], [BecomeBackup]
// and [Announce], [Advertisement] with Append, Version, VRID, Priority, Interval and Addresses, [Expect]
// with Check, Version, VRID, Interval and Addresses, [AddressList.Addresses], [Datagram] with Payload,
// Source, Destination and TTL, [V3], [Group4] and [ChecksumPseudoHeader]. All other names may change in any
// release.
package vrrpcompat
