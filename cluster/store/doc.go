// Package store keeps a node's persistent data: its identity, the cluster secret, and Raft's log,
// snapshots and votes. It detects lost data, a data directory from another machine, and a disk that
// cannot be written.
//
// The stable names are those that docs/dev/embedding.md and the examples show: [OpenDataDir],
// [DataDir.Identity], [DataDir.Create], [DataDir.Close], [NewNodeID], [OriginInit], the type [Cache], and
// [Identity] with ClusterID, NodeID, Name and Origin. All other names may change in any release.
package store
