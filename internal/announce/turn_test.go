package announce

import (
	"testing"
	"time"
)

func TestWhenANodeBelievesTheReadsAfterItsMove(t *testing.T) {
	const s = time.Second
	lost, vacant := Sight{Lost: true}, Sight{MayAsk: true, Vacant: true}
	for name, tt := range map[string]struct {
		first, later place
		gap, at      time.Duration
		want         Sight
	}{
		"the peer takes them":         {placeHere, placePeer, 0, 16 * s, lost},
		"no read shows the move":      {placePeer, placePeer, 0, 61 * s, lost},
		"a stranger takes them":       {placePeer, placeStranger, time.Minute, 16 * s, Sight{MayAsk: true}},
		"they are unassigned":         {placeHere, placeNowhere, 0, 16 * s, vacant},
		"the peer may be moving them": {placeHere, placeNowhere, time.Minute, 62 * s, vacant},
	} {
		u := turn{apart: true}.delivered(0, true, 15*s)
		now := u.at
		for u = u.saw(now, tt.first, 10*s, tt.gap); !u.sight().Lost && !u.sight().MayAsk && now < time.Hour; {
			now = u.at
			u = u.saw(now, tt.later, 10*s, tt.gap)
		}
		if now != tt.at || u.sight() != tt.want {
			t.Errorf("%s: %+v after %v, want %+v after %v", name, u.sight(), now, tt.want, tt.at)
		}
	}
}
