package service

import (
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// Of returns the services that count for some instances: those that the file tracks for them, or
// else those of the cluster. The result is sorted.
func Of(instances []state.Instance, file *config.Config, cluster *state.State) (names []string) {
	var filed map[string]*config.Instance
	if slices.ContainsFunc(file.Instances, func(in *config.Instance) bool { return len(in.TrackServices) > 0 }) {
		filed = file.InstancesFor(instances)
	}
	for _, in := range instances {
		if own := filed[in.Name]; own != nil {
			for _, ref := range own.TrackServices {
				names = append(names, ref.Name)
			}
		}
	}
	if len(names) == 0 && len(instances) > 0 {
		return cluster.Services
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// A File has the configuration in force.
type File interface{ Config() *config.Config }

// A Cluster has the replicated state, also before a leader has confirmed it.
type Cluster interface{ LastKnownState() *state.State }

// wanted returns each service that the file or the cluster names.
func wanted(file *config.Config, cluster *state.State) []string {
	names := slices.Clone(cluster.Services)
	for _, in := range file.Instances {
		for _, ref := range in.TrackServices {
			if in.Shared() && !slices.Contains(names, ref.Name) {
				names = append(names, ref.Name)
			}
		}
	}
	return names
}
