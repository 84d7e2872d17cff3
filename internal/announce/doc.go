// Package announce runs the announcers, which direct an address's traffic to its owner where
// gratuitous ARP does not work. An announcer uses a cloud's API, BGP, a load balancer's health
// check or an operator's command.
//
// Each announcer has a driver. The driver receives the desired state ("owner in epoch E until T" or
// "not owner", where the epoch is the Raft term), never an event that could be lost. A driver that
// hangs or fails does not delay ownership or voting. docs/announce.md describes the protocol.
package announce
