package dataplane

import (
	"testing"
	"time"
)

// An instance that changes its ownership group keeps its interface meanwhile.
func TestVMACInterfaceSurvivesAChangeOfGroup(t *testing.T) {
	s, at := &standby{}, time.Now()
	for _, step := range []struct {
		after        time.Duration
		wanted, gone bool
	}{{0, true, false}, {time.Hour, false, false}, {vmacsPeriod / 2, true, false}, {vmacsPeriod, false, false}, {vmacsPeriod / 2, false, false}, {vmacsPeriod / 2, false, true}} {
		at = at.Add(step.after)
		if got := s.obsolete(step.wanted, at); got != step.gone {
			t.Errorf("%+v: %v", step, got)
		}
	}
}
