package server

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
)

// IgnoredARP describes the addresses that nothing would move on a cloud platform. It returns "" if there are none.
func IgnoredARP(p machine.Platform, file *config.Config, instances []state.Instance) string {
	byARP := file.OnlyByARP(instances)
	if p == "" || len(byARP) == 0 || health.DutiesOf(file, instances).MasterHook {
		return ""
	}
	return verdict.DescribeIgnoredARP(p, byARP)
}
