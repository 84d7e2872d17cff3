package tiebreak_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The node may have been removed meanwhile, or a service manager starts its peer a moment later.
func TestLoneStartWaitsWhateverTheAdvertInt(t *testing.T) {
	testutil.Long(t)
	for _, interval := range []string{"1", "0.1"} {
		r := strings.NewReplacer(" priority", " version 3\n advert_int "+interval+"\n priority")
		withFiles(t, dt.LANFaults{}, r.Replace(dt.File(150)), r.Replace(dt.File(100)), func(p lanPair) {
			p.owner.PowerOff()
			if gap := p.gap(dt.VIP, 4*time.Second, p.standby.PowerOff()); gap < 2*time.Second || gap > 3*time.Second {
				p.t.Errorf("advert_int %s: the node serves after %v, want 2 to 3 s", interval, gap)
			}
		})
	}
}

// A cluster that was recovered on another machine may need a second to make contact.
func TestLoneStartLeavesTheAddressToAnUnknownOwner(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.owner.PowerOff()
		p.LAN.Set(dt.LANFaults{Stranger: dt.VIP})
		if gap := p.gap(dt.VIP, 5*time.Second, p.standby.PowerOff()); gap < 5*time.Second {
			p.t.Errorf("the node answers for %v", 5*time.Second-gap)
		}
	})
}

func TestLeaderThatCannotServeHandsOverAsSoonAsItsPeerHasStarted(t *testing.T) {
	testutil.Long(t)
	tracking := strings.Replace(dt.File(150), " priority", " track_interface {\n backend\n }\n priority", 1)
	withFiles(t, dt.LANFaults{}, tracking, dt.File(100), func(p lanPair) {
		for range 20 { // a longer log than a leader lets its successor lack
			dt.Must[api.Token](p.owner, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1})
		}
		for range 10 { // either node may be elected first
			bootOwner, bootStandby := p.owner.PowerOff(), p.standby.PowerOff()
			p.owner.Tracked.Set("backend", false)
			sleepUntil(10 * time.Millisecond) // the next periodic report is far away
			p.expect(p.standby, 2*time.Second+2*timeout, func() { bootOwner(); bootStandby() })
		}
	})
}
