// Package doctor checks whether a network and its nodes are suitable for raftvip, and which
// transport works between the nodes: multicast VRRP, unicast VRRP, or only the TCP that raftvip
// itself uses.
//
// Each node gathers [Facts] about itself and takes part in a [Probe]: for a few seconds it sends
// numbered datagrams and listens for those of the other members. One node combines all results in
// [Examine], which is pure: the same observations give the same findings.
//
// # What is sent
//
// A probe contacts only the addresses of members and VRRP's two link-local multicast groups. It
// uses only interfaces that carry a member's own subnet or a virtual address. Each packet is sent a
// few times per run. There are two kinds:
//
//   - UDP. Switches forward 224.0.0.0/24 regardless of IGMP snooping (RFC 4541 2.1.2), so
//     snooping is not the cause if a packet to that range is lost.
//   - IP protocol 112, which VRRP uses, because a firewall may drop it and still pass UDP.
//     The packet has version 15, type 15 and VRID 0, which no virtual router uses, so
//     RFC 9568 7.1 requires every router to discard it.
package doctor
