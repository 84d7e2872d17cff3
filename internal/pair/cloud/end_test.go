package cloud

import (
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/vip"
)

func TestEndExplainsTheSilence(t *testing.T) {
	const lostAt, pace = time.Hour, 500 * time.Millisecond
	for _, own := range []string{"10.0.0.2/32", "198.51.100.2/24", "2001:db8::2/64"} {
		prefix := netip.MustParsePrefix(own)
		has := []vip.KernelAddress{{Prefix: prefix}}
		up, down, bare := []vip.Link{{Running: true, Addresses: has}}, []vip.Link{{Up: true, Addresses: has}}, []vip.Link{{Running: true}}
		for name, tt := range map[string]struct {
			// The interfaces are first at lostAt, and second a minute later. heard and asked count from lostAt.
			first, second []vip.Link
			heard, asked  time.Duration
			want          bool
		}{
			"a working card":                {up, up, 0, time.Minute, false},
			"no carrier":                    {down, down, 0, time.Hour, true},
			"no address":                    {bare, bare, 0, time.Hour, true},
			"no card":                       {nil, nil, 0, time.Hour, true},
			"a loss that is seen late":      {down, down, -time.Second, time.Hour, true},
			"a heartbeat that is read late": {down, down, pace, time.Hour, true},
			"heartbeats on another way":     {down, down, time.Second, time.Hour, false},
			"a card that has just returned": {down, up, 0, time.Minute + reconnectWithin - 1, true},
			"the same, later":               {down, up, 0, time.Minute + reconnectWithin, false},
			"the same, after a heartbeat":   {down, up, time.Minute, time.Minute + 2*time.Second, false},
		} {
			v := pair.View{Leader: "peer", Silence: tt.asked - tt.heard, Pace: pace}
			end := LocalEndpoint{Addr: prefix.Addr()}.See(lostAt, tt.first).See(lostAt+time.Minute, tt.second)
			if got := end.Explains(lostAt+tt.asked, v); got != tt.want {
				t.Errorf("%s, %s: got %v", own, name, got)
			}
			if (LocalEndpoint{}).See(lostAt, tt.first).Explains(lostAt+tt.asked, v) {
				t.Errorf("%s: an end that the node never had explains the silence", name)
			}
			if v.Leader = ""; end.Explains(lostAt+tt.asked, v) {
				t.Errorf("%s: the end explains the silence of a peer that was never heard", name)
			}
		}
	}
}
