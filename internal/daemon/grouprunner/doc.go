// Package grouprunner is what this node has in each ownership group: a gate, the Holding beneath
// it, VRRP's part, and the loop that decides (internal/owner). A seat begins with its group
// and ends with it. Nothing is decided here.
package grouprunner
