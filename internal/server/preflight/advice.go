package preflight

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
)

// This file finds setups that work on a LAN, and fail or lose data in a cloud.

// HookAdvice warns that notify_master may promote a database while the provider still delivers to the previous one.
func HookAdvice(file *config.Config, instances []state.Instance) []doctor.Problem {
	provider := file.ByProviderUnasked(instances)
	if provider == "" || !health.DutiesOf(file, instances).MasterHook {
		return nil
	}
	return []doctor.Problem{{
		Seen: "notify_master runs while the provider still delivers to the previous owner, so a single writer such as a database can lose acknowledged writes",
		Do: fmt.Sprintf(`on all nodes, write a block "cloud %s" with "driver %[1]s" and "fencing fast"; `+
			`if both nodes may serve at once, with "fencing provider" (docs/cloud/README.md#single-writers)`, provider),
	}}
}

// HookWarnings is HookAdvice for init and set.
func HookWarnings(file *config.Config, instances []state.Instance) []string {
	return warningsOf(HookAdvice(file, instances))
}

func warningsOf(problems []doctor.Problem) (warnings []string) {
	for _, p := range problems {
		warnings = append(warnings, p.Seen+"; "+p.Do)
	}
	return warnings
}

// IgnoredARP describes the addresses that nothing would move on a cloud platform. It returns "" if there are none.
func IgnoredARP(p machine.Platform, file *config.Config, instances []state.Instance) string {
	byARP := file.OnlyByARP(instances)
	if p == "" || len(byARP) == 0 || health.DutiesOf(file, instances).MasterHook {
		return ""
	}
	return verdict.DescribeIgnoredARP(p, byARP)
}
