package grouprunner

import (
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/health"
)

// A DiskReport is what a member has last said about its shared disks.
type DiskReport struct {
	// Points are the mount points.
	Points []string
	Age    time.Duration
}

// Disks returns the members' reports for a group, by node ID.
func (s *Set) Disks(groupName string) map[string]DiskReport {
	all := make(map[string]DiskReport)
	for id, h := range s.others(reported(s.Node.Reports())) {
		all[id] = DiskReport{h.Disks[groupName], h.Age}
	}
	return all
}

// MasterDown returns how long keepalived would wait for a silent master of the instances.
func (s *Set) MasterDown(instances []state.Instance) time.Duration {
	return health.DutiesOf(s.file.Config(), instances).MasterDown
}
