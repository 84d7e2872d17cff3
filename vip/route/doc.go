// Package route maintains the kernel state that accompanies virtual addresses but needs no lease:
// routes, rules, no_accept filters and a node's static addresses. A [Keeper] makes the kernel match
// the list of items that its caller wants.
package route
