package health

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/check"
)

func TestReportFitsAtTheLimits(t *testing.T) {
	instances := make([]check.InstanceReport, state.MaxInstances)
	for i := range instances {
		instances[i] = check.InstanceReport{Name: fmt.Sprint("V", i), Effective: 100, Ready: true, Terms: make([]check.Term, 3)}
	}
	instances[900].Faults = []string{"script failed"}
	h := NodeReport{GroupReport: GroupReport{Check: check.Combine(instances)}, Drift: slices.Repeat([]string{strings.Repeat("x", 70)}, state.MaxAddresses)}
	b, abridged := h.Encode(5)
	var got NodeReport
	if err := json.Unmarshal(b, &got); err != nil || !abridged || len(b) > maxReports/5 {
		t.Fatalf("%d bytes, abridged %v: %v", len(b), abridged, err)
	}
	if c := got.Check; c.Arithmetic() != "102400 = sum of 1024 instances" || len(got.faults()) != 1 || c.Instances[0].Name != "V900" || len(got.Drift) == 0 {
		t.Errorf("abridged to %+v", got)
	}
	if _, again := got.Encode(5); again || instances[0].Name != "V0" {
		t.Error("Encode has abridged a short report, or changed its input")
	}
}
