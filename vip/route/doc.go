// Package route maintains the kernel state that accompanies virtual addresses but needs no lease:
// routes, rules, no_accept filters and a node's static addresses. A [Reconciler] makes the kernel match
// the list of items that its caller wants.
//
// No name of this package is stable, because neither docs/dev/embedding.md nor an example shows one. All
// may change in any release.
package route
