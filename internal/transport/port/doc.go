// Package port implements a node's single TCP port. Its mutually authenticated TLS connections
// carry Raft, the node API or a join. The package limits the resources that unauthenticated peers
// and members can use.
package port
