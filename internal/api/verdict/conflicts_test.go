package verdict

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestClaimOfAStranger(t *testing.T) {
	const ordinary = "02:00:00:00:00:09"
	for name, tt := range map[string]struct {
		claim           api.Claim
		migrated        bool
		code            string
		namesKeepalived bool
	}{
		"an unknown machine":        {api.Claim{MAC: ordinary}, false, "address-conflict", false},
		"after a migration":         {api.Claim{MAC: ordinary}, true, "address-conflict", true},
		"a virtual router":          {api.Claim{MAC: "00:00:5e:00:01:33"}, false, "address-conflict", true},
		"a machine that has joined": {api.Claim{MAC: ordinary, JoinedAs: "lb2"}, true, "past-conflict", false},
	} {
		st := healthy()
		tt.claim.Last = time.Now()
		st.Nodes[0].Claims, st.Config.Migrated = []api.Claim{tt.claim}, tt.migrated
		Judge(&st, time.Now(), nil)
		if got := codesOf(st); got != tt.code || strings.Contains(st.Problems[0].Fix.String(), "keepalived") != tt.namesKeepalived {
			t.Errorf("%s: Judge finds %q with %q; want %q, and keepalived named: %v", name, got, st.Warnings, tt.code, tt.namesKeepalived)
		}
	}
}
