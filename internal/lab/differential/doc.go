// Package differential compares a pair of raftvip with two VRRP routers that have the same file.
//
// Two real daemons and two state machines of package vrrpcompat each get a copy of one simulated
// Ethernet, and go through the same events in virtual time. The pair must serve wherever the routers
// do, and have one owner wherever they do (P8), apart from the exceptions in docs/safety.md. It must
// survive what its status has promised (P7), do what the manual's table of faults says, and keep
// to its budget of ARP frames.
//
// A sequence is written in words, which Parse reads:
//
//	one LAN: n2 loses power; after 200ms the gateway fails; n2 boots
package differential
