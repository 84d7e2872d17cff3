// Package forward executes a request on the right member: the cluster's leader, the leader of a group, or a named
// node. Each function takes the handler too, and calls it directly if that member is this node. The package knows no
// particular command.
package forward
