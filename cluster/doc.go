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
// The subpackages state, store, group, lease and backup have what such a program needs.
// Wherever these packages take a logger, nil discards the messages.
//
// The stable names are those that docs/dev/embedding.md and the examples show or need: [Listen],
// [OpenNode], [Node.Run], [Node.Apply], [Node.State], [Node.Changed], [Node.Group], and [Options] with
// DataDir, Identity, Listen, Listener, Advertise, Heartbeat, Sink and Lateness. All other names may change
// in any release.
package cluster
