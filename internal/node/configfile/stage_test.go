package configfile

import (
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/placement"
)

func TestMigrationStageFollowsTheClusterState(t *testing.T) {
	load := func(line string, stage config.Stage) *config.Config {
		text := "vrrp_instance A {\n" + line + "\ninterface eth0\nvirtual_router_id 1\nnopreempt\nvirtual_ipaddress { 192.0.2.10 }\n}\n"
		c, diags := config.LoadBytes("a.conf", []byte(text), config.Options{Stage: stage})
		if c == nil {
			t.Fatal(diags)
		}
		return c
	}
	const done, beside, takeOver, handBack = config.StageDone, config.StageBeside, config.StageTakeOver, config.StageHandBack
	for _, c := range []struct {
		line         string
		cluster, own config.Stage
		joining      bool
		want         config.Stage
		priority     int
	}{
		{"", beside, "", false, beside, 100},
		{"", beside, beside, true, takeOver, 254},
		{"", beside, takeOver, false, beside, 100},
		{"", done, beside, false, done, 100},
		{"", done, done, true, done, 100},
		{"", beside, handBack, true, handBack, 1},
		{"vrrp hybrid", done, done, true, done, 100},
	} {
		s := state.New()
		s.ClusterID, s.Instances = "c", placement.InstancesOf(load(c.line, c.cluster))
		got := StageIn(s, load(c.line, c.own), c.joining)
		if in := load(c.line, got).Instances[0]; got != c.want || in.Priority != c.priority || in.NoPreempt == (got == takeOver) {
			t.Errorf("%+v: stage %q, priority %d, nopreempt %v", c, got, in.Priority, in.NoPreempt)
		}
	}
}
