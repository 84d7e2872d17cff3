package verdict

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// A member's keepalived claims the address with that member's MAC address, and a stop of raftvip would not end that.
func TestClaimOfAMemberNamesKeepalivedFirst(t *testing.T) {
	const want = "if keepalived on lb2 has this address, stop and disable it"
	st := healthy()
	st.Nodes[0].Claims = []api.Claim{{MAC: "02:00:00:00:00:02", Member: "lb2", Last: time.Now()}}
	Judge(&st, time.Now(), nil)
	if got := codesOf(st); got != "two-owners" || !strings.HasPrefix(st.Problems[0].Fix.String(), want) {
		t.Errorf("Judge finds %q with %+v; want two-owners with the hint %q", got, st.Problems, want)
	}
}
