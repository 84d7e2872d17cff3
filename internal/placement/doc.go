// Package placement resolves each virtual address to an interface of this node.
//
// It combines the cluster's address list, the node's own file and the node's interfaces into the
// addresses that package vip installs. It also compares the file with the cluster: what differs,
// what a reload would change, and whether the reload would undo newer changes. It installs nothing
// and does not know which node is the owner.
package placement
