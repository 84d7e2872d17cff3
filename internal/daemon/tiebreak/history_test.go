package tiebreak_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

func movesSince(m *dt.Machine, since time.Time) []api.Move {
	return slices.DeleteFunc(dt.Must[[]api.Move](m, api.PathHistory, struct{}{}), func(e api.Move) bool { return e.Loss || e.At.Before(since) })
}

func TestHistoryNamesALostCarrier(t *testing.T) {
	for name, losesCarrier := range map[string]bool{"a pulled cable": true, "a port that stops forwarding": false} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				plug := func(in bool) { p.owner.Host().ChangeLink(dt.Link, func(l *vip.Link) { l.Running = in }) }
				began, heal := time.Now(), p.owner.Isolate()
				p.LAN.Set(dt.LANFaults{Lost: slices.Concat(p.owner.Directions())})
				plug(!losesCarrier)
				time.Sleep(5 * time.Second)
				heal()
				p.LAN.Set(dt.LANFaults{})
				plug(true)
				time.Sleep(time.Minute)
				for _, m := range p.Machines {
					moves := movesSince(m, began)
					if len(moves) == 0 || moves[0].To != p.standby.Name || (moves[0].Cause == p.owner.Name+" had lost its carrier") != losesCarrier {
						t.Errorf("%v has %+v", m, moves)
					}
					if slices.ContainsFunc(moves[1:], func(e api.Move) bool { return strings.Contains(e.Reason, "carrier") }) {
						t.Errorf("%v blames the carrier for a later move: %+v", m, moves)
					}
				}
			})
		})
	}
}

func TestHistoryEndsWithTheOwnerAfterASplit(t *testing.T) {
	bothWays(t, dt.LANFaults{}, func(p lanPair) {
		healLAN, heal := p.LAN.Split(), p.owner.CutFrom(p.standby)
		time.Sleep(5 * time.Second)
		healLAN()
		heal()
		time.Sleep(20 * time.Second)
		p.ForgetOverlaps()
		for _, m := range p.Machines {
			if moves := movesSince(m, time.Time{}); moves[len(moves)-1].To != p.Owner(dt.VIP).Name {
				p.t.Errorf("%v owns, and %v has %+v", p.Owner(dt.VIP), m, moves)
			}
		}
	})
}

func TestNodeThatWasOffLearnsTheProvidersDelay(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		inCloud(t, dt.File(100), func(p cloudPair) {
			began, powerOn := time.Now(), p.a.PowerOff()
			time.Sleep(30 * time.Second)
			want := movesSince(p.b, began)[0]
			if restarts {
				p.b.Stop()
				p.b.Start()
				time.Sleep(30 * time.Second)
			}
			powerOn()
			time.Sleep(time.Minute)
			for _, m := range p.Machines {
				if got := movesSince(m, began)[0]; !got.At.Equal(want.At) || got.Delivery != want.Delivery || got.Delivery == 0 {
					p.t.Errorf("restart %v: %v has %+v, want %+v", restarts, m, got, want)
				}
			}
		})
	}
}
