// Package vrrpnet runs a VRRP virtual router on Linux. Package vrrpcompat makes the decisions, and
// this package provides the sockets and timers.
//
//   - [Conn] sends and receives advertisements of one virtual router: IP protocol
//     112, by multicast or to unicast peers, over IPv4 or IPv6.
//   - A Conn may own a virtual MAC interface (keepalived's use_vmac), so that
//     advertisements leave from the virtual router's MAC address (RFC 9568
//     section 7.3). The virtual addresses belong on it; nothing here adds one.
//   - [Router] runs a [vrrpcompat.Machine] over a Conn, opens it again when the
//     interface comes back, and reports its status.
//
// Everything works in the network namespace of the process.
//
// No name of this package is stable, because neither docs/dev/embedding.md nor an example shows one. All
// may change in any release.
package vrrpnet
