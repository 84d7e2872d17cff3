package tiebreak_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// sleepUntil waits for a point in the second of the poll, at least a second from now.
func sleepUntil(phase time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(2*time.Second + phase)))
}

func TestPairSurvivesALossTwoSecondsAfterItsGateway(t *testing.T) {
	for _, phase := range testutil.Sample(10*time.Millisecond, 990*time.Millisecond) {
		failGateway := func(p lanPair) {
			sleepUntil(phase)
			p.LAN.Set(dt.LANFaults{GatewayOff: true})
			time.Sleep(2 * time.Second)
		}
		onLAN(t, dt.LANFaults{}, func(p lanPair) {
			p.expect(p.standby, timeout*105/100, func() { failGateway(p); p.owner.PowerOff() })
		})
		onLAN(t, dt.LANFaults{}, func(p lanPair) {
			p.expect(p.owner, 0, func() { failGateway(p); p.standby.PowerOff() })
		})
	}
}

func TestGatewayThatReturnsDecidesAgain(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.expect(p.owner, 0, p.set(dt.LANFaults{GatewayOff: true}))
		if got := p.warnings(); !strings.Contains(got, "does not answer") {
			p.t.Errorf("warnings: %s", got)
		}
		p.LAN.Set(dt.LANFaults{})
		time.Sleep(2 * time.Second)
		p.expect(p.standby, timeout/2, func() { p.owner.Isolate() })
	})
}

func TestGatewayThatMissesOnePollRaisesNoAlarm(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		sleepUntil(-10 * time.Millisecond)
		p.LAN.Set(dt.LANFaults{GatewayOff: true})
		time.AfterFunc(600*time.Millisecond, p.set(dt.LANFaults{}))
		for range 40 {
			time.Sleep(100 * time.Millisecond)
			if tb := p.standby.Status().Tiebreak; !tb.Ready || p.Owner(dt.VIP) != p.owner {
				p.t.Fatalf("%v answers: %+v", p.Owner(dt.VIP), tb.Problems)
			}
		}
	})
}

func TestPollLeavesARationedGatewayToTheLease(t *testing.T) {
	onLAN(t, dt.LANFaults{NoForwarding: true, ARPEvery: 200 * time.Millisecond}, func(p lanPair) {
		p.awaitSetting("lan")
		time.Sleep(5 * time.Second)
		p.LAN.Requests(p.standby)
		sleepUntil(5 * time.Millisecond)
		if sent := p.LAN.Requests(p.standby); len(sent) > 0 {
			p.t.Errorf("the standby asks at %v", sent)
		}
		p.expect(p.owner, 0, func() { p.standby.PowerOff() })
	})
}
