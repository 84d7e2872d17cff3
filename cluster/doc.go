// Package cluster runs one node of a raftvip cluster: it bootstraps or joins the cluster, maintains
// the membership, and runs the node's Raft groups.
//
// The package does not decide who owns an address. For each group it reports whether this node
// leads and when its lease ends. In the raftvip daemon, internal/owner makes that decision.
//
// The package requires github.com/hashicorp/raft v1.8.0; see package
// [github.com/raftvip/raftvip/cluster/group].
package cluster
