package systemctl

import (
	"slices"
	"testing"
)

func TestServiceIsFoundInBothKindsOfControlGroups(t *testing.T) {
	for _, cgroups := range []string{"0::/system.slice/raftvip.service\n", "3:cpu:/\n1:name=systemd:/system.slice/raftvip.service\n"} {
		if got := serviceIn(cgroups); got != "raftvip.service" {
			t.Errorf("the service in %q is %q", cgroups, got)
		}
	}
}

func TestOnlyStopsOfEarlierUnitsFollowThisOne(t *testing.T) {
	jobs := parseJobs("12 raftvip.service restart running\n13 web.service restart waiting\n14 db.service  start   waiting\n15 cron.service stop running\n")
	if got := stopsAmong(jobs, []string{"web.service", "db.service"}); !slices.Equal(got, []string{"web.service"}) {
		t.Errorf("%v stop next, among %v", got, jobs)
	}
}
