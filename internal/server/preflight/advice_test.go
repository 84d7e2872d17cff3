package preflight

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
)

func TestIgnoredARP(t *testing.T) {
	arp, probe := config.Announcer{Kind: config.AnnounceARP}, config.Announcer{Kind: config.AnnounceProbe, Name: "lb"}
	web := []state.Instance{{Name: "WEB", Addresses: []state.Address{{Prefix: netip.MustParsePrefix("10.0.0.50/24")}, {Prefix: netip.MustParsePrefix("fe80::5/64"), Dev: "eth0"}}}}
	for _, tt := range []struct {
		name string
		p    machine.Platform
		by   []config.Announcer // in the file; nil: it does not have the instance
		want string
	}{
		{"ARP on AWS", machine.AWS, []config.Announcer{arp}, "10.0.0.50 is announced only by ARP, which the AWS network ignores"},
		{"an address of a command", machine.AWS, nil, "10.0.0.50 is announced only by ARP"},
		{"a probe beside it", machine.Azure, []config.Announcer{arp, probe}, ""},
		{"another network", "", []config.Announcer{arp}, ""},
	} {
		file := &config.Config{}
		if tt.by != nil {
			file.Instances = []*config.Instance{{Name: "WEB", Announcers: tt.by}}
		}
		if got := IgnoredARP(tt.p, file, web); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
			t.Errorf("%s: %q, want %q", tt.name, got, tt.want)
		}
	}
}
