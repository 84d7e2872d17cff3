// Package status gathers what this node knows: the status, the owners, the history and the lease. It cannot change the
// cluster, because it sees the node only through the interfaces of sources.go and through package view.
//
// A new field of api.Status is filled in by Reporter. A fact that only a problem needs is a field of verdict.Facts, and
// Inspector fills it in. The rule for the problem goes into internal/api/verdict.
package status
