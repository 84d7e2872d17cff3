package bgp

import (
	"math"
	"testing"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/raftvip/raftvip/internal/announce/message"
)

func TestNewerEpochHasBetterMEDAndLocalPref(t *testing.T) {
	for _, c := range []struct {
		epoch          uint64
		med, localPref uint32
	}{
		{0, most, 100},
		{1, most - 1, 101},
		{7, most - 7, 107},
		{most - 101, 101, most - 1},
		{most - 100, 100, most},
		{most - 99, 99, most}, // as high as it goes
		{most - 1, 1, most},
		{most, 0, most},
		{most + 1, 0, most},
		{math.MaxUint64, 0, most},
	} {
		if got := medOf(c.epoch); got != c.med {
			t.Errorf("MED of epoch %d: %d, not %d", c.epoch, got, c.med)
		}
		if got := localPrefOf(c.epoch); got != c.localPref {
			t.Errorf("LOCAL_PREF of epoch %d: %d, not %d", c.epoch, got, c.localPref)
		}
	}
	for by, want := range map[message.Preference][]bgp.BGPAttrType{
		message.PreferMED:       {bgp.BGP_ATTR_TYPE_MULTI_EXIT_DISC},
		message.PreferLocalPref: {bgp.BGP_ATTR_TYPE_MULTI_EXIT_DISC, bgp.BGP_ATTR_TYPE_LOCAL_PREF},
		message.PreferNone:      nil,
	} {
		all := preferences(by, 7)
		if len(all) != len(want) {
			t.Errorf("%s: %d attributes, not %d", by, len(all), len(want))
			continue
		}
		for i, a := range all {
			if a.GetType() != want[i] {
				t.Errorf("%s: %v, not %v", by, a.GetType(), want[i])
			}
		}
	}
}

func TestCommunitiesAreEncoded(t *testing.T) {
	all, err := communities([]string{"65000:1", "65000:1:2", "4200000000:0:4294967295", "0:65535"})
	if err != nil || len(all) != 2 {
		t.Fatalf("%v, %v", all, err)
	}
	if got, want := all[0].String(), "{Communities: 65000:1, 0:65535}"; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	if got, want := all[1].String(), "{LargeCommunity: [ 65000:1:2, 4200000000:0:4294967295]}"; got != want {
		t.Errorf("%s, not %s", got, want)
	}
	for _, bad := range []string{"", "1", "65536:1", "1:65536", "1:2:3:4", "a:b", "1:2:4294967296"} {
		if _, err := communities([]string{bad}); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}
