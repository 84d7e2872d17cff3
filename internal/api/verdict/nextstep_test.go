package verdict

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// A stop of the owner ends all service, unless the silent node can be elected and can own.
func TestHintStopsTheOwnerOnlyForASuccessor(t *testing.T) {
	hint := func(drained bool, drainedIn ...string) string {
		st := healthy()
		st.Nodes[1].Alive, st.Nodes[1].Drained, st.Nodes[1].DrainedIn = false, drained, drainedIn
		Judge(&st, time.Now(), nil)
		at := slices.IndexFunc(st.Problems, func(p api.Problem) bool { return p.Code == voterSilent.code })
		if at < 0 {
			t.Fatalf("the problems are %s", codesOf(st))
		}
		return st.Problems[at].Fix
	}
	for _, want := range []string{"reaches another voter", "run on lb1: systemctl stop raftvip", "start it again"} {
		if got := hint(false); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	if got := hint(true); strings.Contains(got, "stop") {
		t.Errorf("beside a drained node: %s", got)
	}
	if got := hint(false, healthy().Groups[0].Name); strings.Contains(got, "stop") {
		t.Errorf("beside a node that is drained in one group: %s", got)
	}
}
