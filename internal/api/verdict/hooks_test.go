package verdict

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestHintNamesTheLastLineOfANotifyScript(t *testing.T) {
	for _, c := range []struct {
		hook, result string
		want         bool
	}{
		{"notify", "failed (exited with status 1)", true},
		{"notify", "failed (exited with status 127)", false},
		{"notify_master", "failed (exited with status 1)", false},
	} {
		st := healthy()
		st.Hooks = []api.Hook{{Hook: c.hook, State: "MASTER", Name: "web", Result: c.result}}
		Judge(&st, time.Now(), nil)
		if len(st.Problems) != 1 || strings.Contains(st.Problems[0].Fix.String(), "exit 0") != c.want {
			t.Errorf("%s %s: the problems are %+v, want a hint at the last line: %t", c.hook, c.result, st.Problems, c.want)
		}
	}
}
