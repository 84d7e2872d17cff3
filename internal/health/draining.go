package health

import (
	"slices"
	"syscall"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
)

// Connections never drain on a node that has failed. A failure that the other node shares does not count, because a
// reset would gain its clients nothing.

// FailsBeside reports whether a service, the URL, a script or a process fails on this node and not on another.
// A tracked file is left out, because operators use it as a switch for maintenance.
func (h GroupReport) FailsBeside(other GroupReport) bool {
	theirs := other.Failures()
	return len(h.failedBeside(other)) > 0 || slices.ContainsFunc(h.Failures(), func(f policy.Failure) bool {
		isCheck := f.Source == policy.Script || f.Source == policy.Process
		return isCheck && !slices.Contains(theirs.Names(f.Source), f.Name)
	})
}

// FailureAfterMove says which service or URL has failed on a previous owner, or returns "". A script may fail just
// because the address has left, and a server that refuses connections may be finishing its old ones.
func (h GroupReport) FailureAfterMove(owner GroupReport) string {
	for _, s := range h.failedBeside(owner) {
		if s.Detail != syscall.ECONNREFUSED.Error() {
			return s.WhatHappened()
		}
	}
	return ""
}

func (h GroupReport) failedBeside(other GroupReport) (failed []api.Service) {
	theirs := other.Failures().Down()
	for _, s := range h.Services {
		if f := failureOfService(s); s.Failed() && !slices.Contains(theirs.Names(f.Source), f.Name) {
			failed = append(failed, s)
		}
	}
	return failed
}
