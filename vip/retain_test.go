package vip_test

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

func TestRetainedAddressStaysWithoutOwnership(t *testing.T) {
	for name, end := range map[string]func(*bench){
		"no longer retained": func(b *bench) { b.h.Retain(nil) },
		"no longer listed":   func(b *bench) { b.h.Set(b.wanted(false, 0)) },
		"keeper stops":       func(b *bench) { b.end() },
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := newBench(t, func(_ *bench, c *vip.KeeperConfig) { c.Lifetime = 30 * time.Second })
				b.own("10.0.0.5/24", "10.0.0.6/24")
				b.trace.Take()
				b.h.Retain([]netip.Addr{netip.MustParseAddr("10.0.0.5"), netip.MustParseAddr("10.0.0.7")})
				b.gate.Shut()
				b.h.Set(b.wanted(false, 0, "10.0.0.5/24", "10.0.0.6/24", "10.0.0.7/24"))
				time.Sleep(35 * time.Second)
				const refresh = "refresh 10.0.0.5/24 eth0"
				b.expectTrace("delete 10.0.0.6/24 eth0", "disarm 10.0.0.6", refresh, refresh, refresh)
				b.expectState("10.0.0.5", vip.StateDraining)
				end(b)
				synctest.Wait()
				b.expectTrace("delete 10.0.0.5/24 eth0", "disarm 10.0.0.5")
			})
		})
	}
}
