package health

import (
	"slices"
	"syscall"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

// Connections never drain on a node that has failed. A failure that the other node shares does not count, because a
// reset would gain its clients nothing.

// FailsBeside reports whether a service, the URL, a script or a process fails on this node and not on another.
// A tracked file is left out, because operators use it as a switch for maintenance.
func (h GroupReport) FailsBeside(other GroupReport) bool {
	theirs := other.failingChecks()
	return len(h.failedBeside(other)) > 0 || slices.ContainsFunc(h.failingChecks(), func(name string) bool { return !slices.Contains(theirs, name) })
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
	theirs, _ := ServiceStates(other.Services)
	for _, s := range h.Services {
		if s.Failed() && !slices.Contains(theirs, s.Name) {
			failed = append(failed, s)
		}
	}
	return failed
}

func (h GroupReport) failingChecks() (names []string) {
	for _, in := range h.Check.Instances {
		for _, t := range in.Terms {
			if t.Failing() && (t.Kind == check.KindScript || t.Kind == check.KindProcess) {
				names = append(names, t.Kind+" "+t.Name)
			}
		}
	}
	return names
}
