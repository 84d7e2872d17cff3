package vip_test

import (
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// heirBench traces the fences too. Another program has left some addresses on eth0.
func heirBench(t *testing.T, keepsMarks bool, left ...string) *bench {
	return heirWithJournal(t, keepsMarks, nil, left...)
}

func heirWithJournal(t *testing.T, keepsMarks bool, journal *vip.Journal, left ...string) *bench {
	b := newBench(t, func(b *bench, c *vip.KeeperConfig) {
		b.host.KeepsIPv4Marks, c.Journal = keepsMarks, journal
		c.Unguarded, c.Bequeathing = func(string, netip.Addr) string { return "" }, func() bool { return true }
		c.Fence = func(links map[netip.Addr]int) error {
			b.trace.Addf("fence %v", slices.SortedFunc(maps.Keys(links), netip.Addr.Compare))
			return nil
		}
	})
	for _, a := range left {
		b.host.Configure("eth0", a)
	}
	synctest.Wait()
	b.trace.Take()
	addrs := b.wanted(false, 0, left...).Addresses
	b.keeper.Inherit(addrs)
	b.h.Fence(addrs)
	synctest.Wait()
	b.expectTrace() // a fence would silence them
	return b
}

func (b *bench) expectMark(prefix string, want uint8) {
	b.t.Helper()
	if a, there := b.host.Address("eth0", prefix); !there || a.Protocol != want {
		b.t.Errorf("%s is there: %v, with the mark %d; want the mark %d", prefix, there, a.Protocol, want)
	}
}

func TestInheritedAddressIsArmedAndMarkedWithoutLeaving(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := heirBench(t, false, "10.0.0.5/24", "fd00::5/64")
		b.own("10.0.0.5/24", "fd00::5/64")
		b.expectTrace("arm 10.0.0.5,fd00::5", "refresh 10.0.0.5/24 eth0", "announce 10.0.0.5 eth0", "refresh fd00::5/64 eth0", "announce fd00::5 eth0", "fence [10.0.0.5 fd00::5]")
		b.expectMark("10.0.0.5/24", vip.AddrProtocol)
		testutil.Must(t, b.h.Release(t.Context()))
		b.expectAddresses()
	})
}

// A deletion would end the connections that are masqueraded to the address, even if it has a second copy meanwhile.
func TestInheritedAddressThatAnOldKernelCannotMarkIsRecorded(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "addresses.json")
		b := heirWithJournal(t, true, vip.NewJournal(path), "10.0.0.5/24")
		b.own("10.0.0.5/24")
		time.Sleep(time.Minute)
		b.expectTrace("arm 10.0.0.5", "refresh 10.0.0.5/24 eth0", "announce 10.0.0.5 eth0", "fence [10.0.0.5]")
		if left, err := vip.Leftovers(b.host, path); err != nil || len(left) != 1 {
			t.Errorf("after a crash, the next process would find %v: %v; want the address", left, err)
		}
		testutil.Must(t, b.h.Release(t.Context()))
		b.expectAddresses()
	})
}

func TestInheritedAddressOfAnotherFormIsNeverAbsent(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := heirBench(t, false, "10.0.0.5/16") // the machine's own address has a longer prefix
		b.own("10.0.0.5/16")
		b.expectTrace("arm 10.0.0.5", "add 10.0.0.5/32 eth0", "announce 10.0.0.5 eth0", "delete 10.0.0.5/16 eth0", "fence [10.0.0.5]")
	})
}

func TestInheritedAddressThatIsNotOwnedIsRemoved(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := heirBench(t, false, "10.0.0.5/24")
		b.h.Set(b.wanted(false, 0, "10.0.0.5/24"))
		synctest.Wait()
		b.expectTrace("delete 10.0.0.5/24 eth0", "fence [10.0.0.5]")
	})
}

func TestBequeathedAddressStaysUnmarkedAndUnguarded(t *testing.T) {
	for _, oldKernel := range []bool{false, true} {
		testutil.Synctest(t, func(t *testing.T) {
			b := heirBench(t, oldKernel)
			b.own("10.0.0.5/24", "fd00::5/64")
			b.host.Unconfigure("eth0", "10.0.0.5/24") // as a starting keepalived does
			synctest.Wait()
			b.expectState("10.0.0.5", vip.StatePresent)
			testutil.Must(t, b.keeper.Bequeath(t.Context()))
			testutil.Must(t, b.h.Release(t.Context()))
			testutil.Must(t, b.end())
			b.expectMark("10.0.0.5/24", 0)
			b.expectMark("fd00::5/64", 0)
			if armed := b.guard.Armed(); len(armed) > 0 {
				t.Errorf("the guard still has %v", armed)
			}
		})
	}
}
