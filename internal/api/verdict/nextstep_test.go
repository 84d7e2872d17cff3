package verdict

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func fixOf(t *testing.T, st api.Status, found list, k *Kind) string {
	t.Helper()
	(&judge{Status: &st, list: found, now: time.Now()}).conclude()
	at := slices.IndexFunc(st.Problems, func(p api.Problem) bool { return p.Code == k.code })
	if at < 0 {
		t.Fatalf("the problems are %s, want %s", codesOf(st), k.code)
	}
	return st.Problems[at].Fix.String()
}

// A stop of the owner ends all service, unless the silent node can be elected and can own.
func TestHintStopsTheOwnerOnlyForASuccessor(t *testing.T) {
	sign := func(k *Kind, node string) (found list) {
		found.Add(k, node, "SIGN")
		return found
	}
	const replace = "raftvip token create --replace lb2"
	start := []string{"systemctl start raftvip", replace}
	stop := slices.Concat(start, []string{"reaches another node", "run on lb1: systemctl stop raftvip", "start it again"})
	for name, tc := range map[string]struct {
		found     list
		answers   bool
		drained   bool
		drainedIn []string
		want      []string // in this order
	}{
		"a dead standby":              {want: start},
		"a standby that runs":         {answers: true, want: stop},
		"a split layout":              {found: sign(CardLayout, ""), want: stop},
		"the owner's check fails":     {found: sign(checkFails, "lb1"), want: stop},
		"the owner's service is down": {found: sign(ownerServiceDown, "lb1"), want: stop},
		"another owner's check fails": {found: sign(checkFails, "lb3"), want: start},
		"a drained node":              {found: sign(CardLayout, ""), drained: true},
		"a node drained in one group": {found: sign(CardLayout, ""), drainedIn: []string{"default"}, want: start},
	} {
		st := healthy()
		st.Nodes[1].Alive, st.Nodes[1].Drained, st.Nodes[1].DrainedIn = false, tc.drained, tc.drainedIn
		st.Nodes[1].Answers = tc.answers
		got := fixOf(t, st, tc.found, voterSilent)
		inOrder := regexp.MustCompile(strings.Join(tc.want, ".*")).MatchString(got)
		if stops := slices.Equal(tc.want, stop); !inOrder || strings.Contains(got, "stop") != stops {
			t.Errorf("%s: the fix is %q, want %q and no other stop", name, got, tc.want)
		}
	}
}

func TestHintSaysFirstThatARestartInterruptsClients(t *testing.T) {
	for name, tc := range map[string]struct {
		change     func(*api.Status)
		interrupts []string
	}{
		"a whole cluster":        {func(*api.Status) {}, nil},
		"no further loss":        {func(s *api.Status) { s.Nodes[2].Alive, s.Cluster.Tolerates = false, new(0) }, []string{"lb1", "lb2"}},
		"an ineligible standby":  {func(s *api.Status) { s.Groups[0].Nodes[1].Eligible = false }, []string{"lb1"}},
		"a standby with no role": {func(s *api.Status) { s.Groups[0].Nodes[1] = api.GroupNode{Name: "lb2", Unselected: true} }, []string{"lb1"}},
	} {
		for _, k := range []*Kind{guardOff, ownAddressLost, logOutputLost} {
			for _, node := range []string{"lb1", "lb2"} {
				st, found := healthy(), list{}
				tc.change(&st)
				found.Add(k, node, "TEXT")
				got := fixOf(t, st, found, k)
				warns := strings.HasPrefix(got, "a restart of raftvip on "+node+" can interrupt clients")
				if want := slices.Contains(tc.interrupts, node); warns != want {
					t.Errorf("%s, %s on %s: the fix is %q, want a warning first: %v", name, k.code, node, got, want)
				}
			}
		}
	}
}
