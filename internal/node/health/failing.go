package health

import (
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/doctor"
)

// failing returns Failing and Penalty of a policy.Node. down are its services that are down.
func failing(r check.Report, down []string) (names string, penalty int) {
	var all []string
	for _, name := range down {
		all = append(all, "service "+name)
	}
	for _, in := range r.Instances {
		penalty += in.Healthy() - in.Effective
		for _, t := range in.Terms {
			// A move does not take a link down, and a check that selects the owner fails by design.
			if t.Failing() && t.Kind != check.KindInterface && !t.SelectsOwner {
				all = append(all, t.Kind+" "+t.Name)
			}
		}
	}
	slices.Sort(all)
	return doctor.Clean(strings.Join(first(slices.Compact(all), keptDetails), ", ")), penalty
}
