package tiebreak_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestPairWorksOnALANThatPassesOnlyVRRP(t *testing.T) {
	bothWays(t, dt.LANFaults{OnlyVRRP: true}, func(p lanPair) {
		p.awaitSetting("lan")
		p.expect(p.owner, 0, func() { p.owner.CutFrom(p.standby) })
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestNodesThatBootWithoutAConnectionStillKnowEachOthersAddresses(t *testing.T) {
	onLAN(t, dt.LANFaults{OnlyVRRP: true}, func(p lanPair) {
		p.awaitSetting("lan")
		p.owner.CutFrom(p.standby)
		bootOwner, bootStandby := p.owner.PowerOff(), p.standby.PowerOff()
		p.expect(p.owner, 3*time.Second, bootOwner)
		p.expect(p.owner, 0, bootStandby)
	})
}

func TestDamagedAddressesOfThePeerAreReplaced(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		p.standby.Stop()
		file := filepath.Join(p.standby.Dir, "peer-addresses.json")
		if err := os.WriteFile(file, []byte(`{"node":`), 0o600); err != nil {
			p.t.Fatal(err)
		}
		p.expect(p.owner, 0, p.standby.Start)
		if content, err := os.ReadFile(file); err != nil || !strings.Contains(string(content), p.owner.MAC.String()) {
			p.t.Errorf("%s, %v", content, err)
		}
	})
}

// A firewall might log each one.
func TestIdlePairSendsNoUnicastsWhereBroadcastsPass(t *testing.T) {
	onLAN(t, dt.LANFaults{NoForwarding: true}, func(p lanPair) {
		before := p.LAN.Unicasts()
		time.Sleep(time.Minute + 5*time.Second)
		if n := p.LAN.Unicasts() - before; n != 0 {
			p.t.Errorf("%d unicasts in a minute", n)
		}
	})
}

// The peer acknowledges the advertisement of a test, but does not wait for a timeout after it.
func TestNodeThatIsCutOffAfterATestGetsNoLeaseFromIt(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		for phase := time.Duration(0); phase < timeout/3; phase += timeout / 30 {
			sleepUntil(phase)
			dt.Must[api.Tiebreak](p.standby, api.PathTiebreak, struct{}{})
			heal := p.standby.Isolate()
			time.Sleep(2 * timeout)
			heal()
			p.AwaitHealthy(p.owner, p.standby)
		}
		if events := strings.Join(p.standby.Events(), "\n"); strings.Contains(events, "announce") {
			p.t.Errorf("the standby has taken over:\n%s", events)
		}
	})
}
