// Package identity tracks which process holds each member's identity. It detects two processes with
// the same identity, and a node whose disk was rolled back to less than the node had acknowledged.
// The package does no I/O.
package identity
