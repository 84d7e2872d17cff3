package health

import (
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

func TestFailuresThatForbidDraining(t *testing.T) {
	down := func(cause api.ServiceCause, detail string) GroupReport {
		return GroupReport{Services: []api.Service{{Name: "x", State: api.ServiceDown, Cause: cause, Detail: detail}}}
	}
	failing := func(kind string) GroupReport {
		return GroupReport{Check: check.Report{Instances: []check.InstanceReport{{Terms: []check.Term{{Kind: kind, Known: true, Weight: -20}}}}}}
	}
	for name, tt := range map[string]struct {
		own               GroupReport
		atMove, afterMove bool
	}{
		"healthy":     {},
		"restart":     {own: down(api.ServiceRestarted, "")},
		"crash":       {down(api.ServiceCrashed, ""), true, true},
		"hang":        {down(api.ServiceHung, ""), true, true},
		"URL":         {down(api.ServiceFailed, "status 503"), true, true},
		"closed port": {down(api.ServiceFailed, "connection refused"), true, false},
		"script":      {failing(check.KindScript), true, false},
		"file":        {own: failing(check.KindFile)},
	} {
		if at, after := tt.own.FailsBeside(GroupReport{}), tt.own.FailureAfterMove(GroupReport{}); at != tt.atMove || (after != "") != tt.afterMove {
			t.Errorf("%s: %t at the move, and %q after it", name, at, after)
		}
		if tt.own.FailsBeside(tt.own) || tt.own.FailureAfterMove(tt.own) != "" {
			t.Errorf("%s counts although both nodes have it", name)
		}
	}
}
