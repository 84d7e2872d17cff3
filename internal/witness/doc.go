// Package witness implements a process that votes in many clusters and owns no addresses. In each
// cluster it is a separate node with its own identity, secret and directory; all share one port. If
// it is elected leader it transfers the leadership. It has no lease gate, so it cannot serve an
// address.
package witness
