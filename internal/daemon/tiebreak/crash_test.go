package tiebreak_test

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestCloudPairWaitsForTheRestartOfAKilledService(t *testing.T) {
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.a.Units.Set("haproxy", true)
		p.b.Units.Set("haproxy", true)
		daemontest.Must[api.Done](p.a, api.PathTrack, api.TrackRequest{Service: "haproxy", Tracked: true})
		time.Sleep(15*time.Second + 300*time.Millisecond)
		p.a.Units.Kill("haproxy")
		for _, runs := range []bool{false, true} {
			time.Sleep(30 * time.Millisecond)
			p.a.Units.Set("haproxy", runs)
		}
		p.ends(20*time.Second, p.a, 0)
		p.a.Units.Kill("haproxy")
		p.ends(20*time.Second, p.b, 1)
	})
}
