// Package cluster runs one node of a raftvip cluster: it bootstraps or joins the cluster, maintains
// the membership, and runs the node's Raft groups.
//
// The package does not decide who owns an address. For each group it reports whether this node
// leads and when its lease ends. In the raftvip daemon, internal/owner makes that decision.
//
// A program in another module cannot create or join a cluster, because secrets and tokens have
// internal types. "raftvip init" or "raftvip join" must create the data directory, which the program
// then opens with [store.OpenDataDir] and [OpenNode]. The page docs/dev/embedding.md has a whole program
// that connects a lease to a vip.Gate.
//
// The subpackages state, store, group, lease and backup have what such a program needs. The
// subpackages beat, port, identity and raftlog are parts of a node, and are not meant for other
// programs. Wherever these packages take a logger, nil discards the messages.
package cluster
