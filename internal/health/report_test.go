package health

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
)

func TestAddressFaultsOfAReport(t *testing.T) {
	ip := netip.MustParsePrefix("10.0.0.1/24")
	missing := &policy.Coverage{Wanted: 2, Missing: 1, Reason: "fd00::1: permission denied"}
	for _, tt := range []struct {
		name string
		h    NodeReport
		want string // kinds
		says string
	}{
		{"well", NodeReport{GroupReport: GroupReport{Owning: true}}, "", ""},
		{"an owner with one of two", NodeReport{GroupReport: GroupReport{Owning: true, Coverage: missing}}, api.TroubleDown, "1 of 2 addresses do not answer: fd00::1: permission denied"},
		{"a standby that could put up one of two", NodeReport{GroupReport: GroupReport{Coverage: missing}}, "", ""},
		{"someone else's copy answers", NodeReport{GroupReport: GroupReport{Foreign: []ForeignCopy{{Prefix: ip, Why: "remove it: ip address del"}}}}, api.TroubleStray, "ip address del"},
		{"someone else's copy is silent", NodeReport{GroupReport: GroupReport{Foreign: []ForeignCopy{{Prefix: ip, Silent: true}}}}, "", ""},
		{"someone else's copy serves", NodeReport{GroupReport: GroupReport{Owning: true, Foreign: []ForeignCopy{{Prefix: ip, Silent: true, Serves: true}}}}, "", ""},
		{"it cannot be removed", NodeReport{GroupReport: GroupReport{NotRemoved: 2}}, api.TroubleStray, "2 addresses cannot be removed"},
	} {
		kinds, text := "", ""
		for _, got := range tt.h.AddressFaults("lb1") {
			kinds += got.Kind
			text += got.Why
		}
		if kinds != tt.want || text != "" && !strings.Contains(text, tt.says) {
			t.Errorf("%s: %q %q", tt.name, kinds, text)
		}
	}
}
