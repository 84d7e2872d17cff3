package tiebreak_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The owner has given up its lease by then, and must not wait for the dead target to return it.
func TestDeathOfTheTargetOfAHandOverCostsOneFailover(t *testing.T) {
	const latency = 5 * time.Millisecond
	for _, setting := range testutil.Sample("lan", register) {
		unreleased := 0
		for after := 6 * latency; after < 10*latency; after += latency {
			t.Run(fmt.Sprint(setting, ", after ", after), func(t *testing.T) {
				file := "raft {\n tiebreak " + setting + "\n}\n" + dt.File(100)
				withFiles(t, dt.LANFaults{}, file, file, func(p lanPair) {
					p.AwaitHealthy(p.owner, p.standby)
					p.Net.Delay(p.towardsStandby(), latency)
					p.Net.Delay(p.towardsStandby().Reverse(), latency)
					result := make(chan error, 1)
					go func() {
						_, err := dt.Call[api.TransferResult](p.owner, api.PathTransfer, api.TransferRequest{Node: p.standby.Name})
						result <- err
					}()
					time.Sleep(after)
					p.expect(p.owner, 2*timeout, func() { p.standby.PowerOff() })
					if err := <-result; err != nil && strings.Contains(err.Error(), "transfer leadership") {
						unreleased++
					}
				})
			})
		}
		if unreleased == 0 {
			t.Errorf("%s: no target died between the preparation and the release; shift the instants", setting)
		}
	}
}
