package vip_test

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

func TestFencesFollowTheListTheLinksAndForeignCopies(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		var (
			mu      sync.Mutex
			fenced  string
			refusal = errors.New("busy")
		)
		b := newBench(t, func(_ *bench, c *vip.KeeperConfig) {
			c.Unguarded = func(string, netip.Addr) string { return "" }
			c.Fence = func(links map[netip.Addr]int) (err error) {
				mu.Lock()
				defer mu.Unlock()
				if len(links) > 0 && refusal != nil {
					err, refusal = refusal, nil
					return err
				}
				fenced = fmt.Sprint(links)
				return nil
			}
		})
		expect := func(what, want string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			mu.Lock()
			defer mu.Unlock()
			if fenced != want {
				t.Errorf("%s: %s, want %s", what, fenced, want)
			}
		}
		b.h.Fence([]vip.Address{addr("10.0.0.9/24"), {Prefix: netip.MustParsePrefix("fd00::9/64"), Link: "vrrp.1", Base: "eth1"}})
		const both = "map[10.0.0.9:2 fd00::9:3]"
		expect("after a refusal", both)
		b.own("10.0.0.9/24")
		expect("on the owner", both)
		b.host.Configure("lo", "10.0.0.9/32")
		expect("on a real server", "map[fd00::9:3]")
		b.h.Mute([]vip.Address{addr("10.0.0.9/24")})
		expect("muted on the owner", "map[fd00::9:3]")
		b.h.Set(vip.Wanted{})
		expect("muted on a standby", both)
		b.h.Mute(nil)
		expect("no longer muted", "map[fd00::9:3]")
		b.host.Unconfigure("lo", "10.0.0.9/32")
		b.host.RemoveLink("eth1")
		expect("on a new link", fmt.Sprintf("map[10.0.0.9:2 fd00::9:%d]", b.host.AddLink("eth1")))
		if err := b.h.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect("after the end of the group", "map[]")
	})
}
