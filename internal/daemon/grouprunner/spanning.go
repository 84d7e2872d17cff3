package grouprunner

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
)

// withSpanningFaults adds to a group's part of a report each instance in fault that has one of the group's addresses.
// Until all files have an edit, one instance of a file can span two groups. Its priority counts for only one of them,
// because the other nodes' files differ.
func withSpanningFaults(part, whole check.Report, file *config.Config, group []state.Instance) check.Report {
	if len(whole.Faults) == 0 || len(part.Instances) == len(whole.Instances) {
		return part
	}
	filed := file.InstancesByName()
	var spanning []check.InstanceReport
	for _, r := range whole.Instances {
		in := filed[r.Name]
		if len(r.Faults) == 0 || in == nil || !slices.ContainsFunc(group, in.StandsFor) {
			continue
		}
		if !slices.ContainsFunc(part.Instances, func(own check.InstanceReport) bool { return own.Name == r.Name }) {
			spanning = append(spanning, r)
		}
	}
	if len(spanning) == 0 {
		return part
	}
	return check.Combine(slices.Concat(part.Instances, spanning))
}
