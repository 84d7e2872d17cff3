package vrrp

import "testing"

func TestTenureEndsOnlyWhenAMasterLosesItsAddresses(t *testing.T) {
	for name, tt := range map[string]struct {
		tenure
		losses         uint64
		up, continuing bool
		want           tenure
	}{
		"a backup's router starts":       {tenure{}, 1, false, false, tenure{0, 1, false}},
		"a master is preempted":          {tenure{0, 1, true}, 2, false, false, tenure{1, 2, false}},
		"it is back before the decision": {tenure{0, 1, true}, 2, true, false, tenure{1, 2, true}},
		"its router is replaced":         {tenure{0, 1, true}, 2, false, true, tenure{0, 2, true}},
	} {
		if got := tt.step(tt.losses, tt.up, tt.continuing); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}
