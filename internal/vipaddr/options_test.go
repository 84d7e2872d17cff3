package vipaddr

import (
	"net/netip"
	"testing"
)

func TestAddressOptionsRoundTrip(t *testing.T) {
	for text, want := range map[string]Options{
		"":                       {},
		"peer 10.0.0.2/24":       {Peer: netip.MustParsePrefix("10.0.0.2/24")},
		"noprefixroute no_track": {NoPrefixRoute: true, NoTrack: true},
		"peer fd00::1/128 preferred_lft forever noprefixroute home mngtmpaddr no_track": {
			Peer: netip.MustParsePrefix("fd00::1/128"), Preferred: true, NoPrefixRoute: true, Home: true, ManageTemporary: true, NoTrack: true},
	} {
		if got, err := ParseOptions(text); err != nil || got != want || got.String() != text {
			t.Errorf("%q: got %+v (%s), %v", text, got, got, err)
		}
	}
	for _, bad := range []string{"peer", "peer x", "homes", "home home", "no_track\x1b"} {
		if o, err := ParseOptions(bad); err == nil {
			t.Errorf("%q passes: %+v", bad, o)
		}
	}
}
