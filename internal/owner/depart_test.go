package owner

import (
	"testing"

	"github.com/raftvip/raftvip/internal/policy"
)

func TestOnlyFaultsAndMissingAddressesMakeAnOwnerBroken(t *testing.T) {
	for _, tc := range []struct {
		node policy.Node
		want bool
	}{
		{policy.Node{Self: true, Drained: true}, false},
		{policy.Node{Self: true, Faults: []string{policy.Stopping, Leaving}}, false},
		{policy.Node{Self: true, Faults: []string{policy.Stopping, "script chk fails"}}, true},
		{policy.Node{Self: true, Coverage: policy.Coverage{Missing: 1}}, true},
		{policy.Node{Faults: []string{"script chk fails"}}, false},
	} {
		if got := brokenSelf(tc.node); got != tc.want {
			t.Errorf("%+v: %v", tc.node, got)
		}
	}
}
