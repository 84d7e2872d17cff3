// Package store keeps a node's persistent data: its identity, the cluster secret, and Raft's log,
// snapshots and votes. It detects lost data, a data directory from another machine, and a disk that
// cannot be written.
package store
