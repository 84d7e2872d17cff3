package cli

import (
	"io/fs"
	"strings"
	"testing"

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
