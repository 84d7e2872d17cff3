package health

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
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

// unnoticed returns Unnoticed of a policy.Node. systemd reports a failure at once. One that took time to confirm was
// found by a poll, and may have begun just after the poll before.
func unnoticed(all []api.Service) (longest time.Duration) {
	const poll = time.Second
	for _, s := range all {
		if s.State == api.ServiceDown && s.Unnoticed > 0 {
			longest = max(longest, poll+time.Duration(s.Unnoticed*float64(time.Second)))
		}
	}
	return longest
}
