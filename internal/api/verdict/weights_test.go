package verdict

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/check"
)

func TestCheckThatCanNeverMoveTheAddressIsNamedWithAWeightThatWould(t *testing.T) {
	for name, tt := range map[string]struct {
		first, second int
		weights       []int
		want          string // the weak checks, and the end of the fix
	}{
		"the common weight 2":           {150, 100, []int{2}, "chk0 weight -60"},
		"the standby is preferred":      {100, 150, []int{-20}, "chk0 weight -60"},
		"a tie keeps the owner":         {150, 100, []int{-50}, "chk0 weight -60"},
		"one more than the lead":        {150, 100, []int{-51}, ""},
		"equal priorities":              {100, 100, []int{2}, ""},
		"no weight":                     {150, 100, []int{0}, ""},
		"two that move together":        {150, 100, []int{-30, -30}, ""},
		"a weak one beside a strong":    {150, 100, []int{-60, 2}, "chk1 weight -60"},
		"the guide of the VRRP module":  {101, 100, []int{6, -4}, ""},
		"priority 255 ignores a weight": {255, 100, []int{-200}, "chk0 priority 255"},
	} {
		st := healthy()
		for node, base := range []int{tt.first, tt.second} {
			in := &st.Nodes[node].Checks[0]
			in.Base, in.Terms = base, nil
			for i, w := range tt.weights {
				in.Terms = append(in.Terms, check.Term{Kind: check.KindScript, Name: fmt.Sprint("chk", i), Weight: w, Known: true, OK: true})
			}
		}
		Judge(&st, time.Now(), nil)
		check, fix, _ := strings.Cut(tt.want, " ")
		switch p := st.Problems; {
		case tt.want == "" && len(p) == 0:
		case tt.want == "" || len(p) != 1 || p[0].Code != "weak-check" || !strings.Contains(p[0].Text, check+" can never move") || !strings.Contains(p[0].Fix.String(), fix):
			t.Errorf("%s: %v, want %q", name, p, tt.want)
		}
	}
}
