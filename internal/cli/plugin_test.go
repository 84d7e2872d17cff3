package cli

import (
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestPluginWithoutPermissionNamesTheGroup(t *testing.T) {
	var out strings.Builder
	err := reportAsPlugin(&out, api.Health{}, fs.ErrPermission, false, false)
	if exitCode(err) != 3 || !strings.Contains(out.String(), "group raftvip") {
		t.Errorf("got %q and %v", &out, err)
	}
}

func TestReportAsPlugin(t *testing.T) {
	for want, tt := range []struct {
		state api.HealthState
		line  string
	}{
		0: {api.Healthy, "RAFTVIP OK - healthy: a / b\n"},
		1: {api.Degraded, "RAFTVIP WARNING - degraded: a / b\n"},
		2: {api.Outage, "RAFTVIP CRITICAL - outage: a / b\n"},
		3: {api.Unknown, "RAFTVIP UNKNOWN - unknown: a / b\n"},
	} {
		var out strings.Builder
		code := exitOK
		if err := reportAsPlugin(&out, api.Health{State: tt.state, Reason: "a | b"}, nil, false, true); err != nil {
			code = exitCode(err)
		}
		if code != want || out.String() != tt.line {
			t.Errorf("got %q with exit code %d, want %q with %d", &out, code, tt.line, want)
		}
	}
}

func TestPluginAcceptsOnlyRecentMaintenance(t *testing.T) {
	for name, tt := range map[string]struct {
		since time.Time
		want  string
	}{
		"three hours": {time.Now().Add(-3 * time.Hour), "RAFTVIP OK"},
		"five hours":  {time.Now().Add(-5 * time.Hour), "RAFTVIP WARNING"},
		"unknown":     {time.Time{}, "RAFTVIP WARNING"},
	} {
		var out strings.Builder
		health := api.Health{State: api.Degraded, Maintenance: &api.Maintenance{Nodes: []api.DrainedNode{{Name: "lb2", Since: tt.since}}}}
		if err := reportAsPlugin(&out, health, nil, false, true); !strings.HasPrefix(out.String(), tt.want) {
			t.Errorf("%s: reportAsPlugin printed %q and returned %v, want %s", name, &out, err, tt.want)
		}
	}
}
