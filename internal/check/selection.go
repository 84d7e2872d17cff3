package check

import (
	"slices"

	"github.com/raftvip/raftvip/internal/config"
)

// markSelectors marks the terms whose scripts have selects_owner.
func (r *InstanceReport) markSelectors(scripts map[string]*config.Script) {
	for i, t := range r.Terms {
		if s := scripts[t.Name]; t.Kind == KindScript && s != nil {
			r.Terms[i].SelectsOwner = s.SelectsOwner
		}
	}
}

// Unselected reports whether the tracker says that this node lacks the owner's role.
func (t Term) Unselected() bool { return t.SelectsOwner && t.Failing() }

// Broken reports whether the tracker fails although it should pass on every node.
func (t Term) Broken() bool { return !t.SelectsOwner && t.Failing() }

// Unselected reports whether a check with selects_owner fails.
func (r InstanceReport) Unselected() bool { return slices.ContainsFunc(r.Terms, Term.Unselected) }

// Expects reports whether a fault comes from a check with selects_owner.
func (r InstanceReport) Expects(fault string) bool {
	return slices.ContainsFunc(r.Terms, func(t Term) bool { return t.Unselected() && t.fault() == fault })
}

// OnlyUnselected reports whether the instance is in fault, and only by checks with selects_owner.
func (r InstanceReport) OnlyUnselected() bool {
	return len(r.Faults) > 0 && !slices.ContainsFunc(r.Faults, func(fault string) bool { return !r.Expects(fault) })
}
