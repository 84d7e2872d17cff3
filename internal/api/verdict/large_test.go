package verdict

import (
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

// forEach repeats a list for n instances. rename gives a copy to the instance with an index.
func forEach[T any](list []T, n int, rename func(one *T, instance int)) (all []T) {
	for i := range n {
		for _, one := range list {
			rename(&one, i)
			all = append(all, one)
		}
	}
	return all
}

// enlarge replaces each instance of a status by n, of 16 addresses each. Each has the faults of the original.
func enlarge(st *api.Status, n int) {
	rename := func(name *string, i int) { *name = fmt.Sprint(*name, i) }
	ip := func(i, host int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, byte(i), byte(host)}) }
	addressesOf := func(list []api.Address, i int) []api.Address {
		return forEach(list, 16, func(a *api.Address, host int) {
			rename(&a.Instance, i)
			a.Prefix = netip.PrefixFrom(ip(i, host), 32)
		})
	}
	st.Hooks = forEach(st.Hooks, n, func(h *api.Hook, i int) { rename(&h.Name, i) })
	st.VRRP = forEach(st.VRRP, n, func(v *api.VirtualRouter, i int) {
		rename(&v.Instance, i)
		v.Addresses = addressesOf(v.Addresses, i)
	})
	for k := range st.Nodes {
		m := &st.Nodes[k]
		m.Checks = forEach(m.Checks, n, func(c *check.InstanceReport, i int) {
			rename(&c.Name, i)
			c.Terms = forEach(c.Terms, 1, func(t *check.Term, _ int) { rename(&t.Name, i) })
		})
		m.MasterHooks = forEach(m.MasterHooks, n, func(h *api.MasterHook, i int) { rename(&h.Name, i) })
		m.Announcers = forEach(m.Announcers, n, func(a *api.Announcer, i int) { rename(&a.Instance, i) })
		m.Claims = forEach(m.Claims, n, func(c *api.Claim, i int) { c.Address, c.Seen = ip(i, 0), fmt.Sprint(c.Seen, i) })
		m.Foreign = forEach(m.Foreign, n, func(f *api.ForeignCopy, i int) {
			f.Prefix, f.Why = netip.PrefixFrom(ip(i, 0), 32), fmt.Sprint(f.Why, i)
		})
	}
	for k := range st.Groups {
		g := &st.Groups[k]
		original := g.Addresses
		g.Addresses, g.Nodes = nil, slices.Clone(g.Nodes)
		for i := range n {
			g.Addresses = append(g.Addresses, addressesOf(original, i)...)
		}
		g.Troubles = forEach(g.Troubles, n, func(t *api.Trouble, i int) {
			if t.Address.IsValid() {
				t.Address = ip(i, 0)
			}
		})
		for i := range g.Nodes {
			m := &g.Nodes[i]
			m.VRRPBackupOf, m.DelayedIn = forEach(m.VRRPBackupOf, n, rename), forEach(m.DelayedIn, n, rename)
		}
	}
}

// The daemon judges at real-time priority, and polls while a service is down. Memory stands for the work, because it does not depend on the machine.
func TestWorkGrowsNoFasterThanTheSite(t *testing.T) {
	now := time.Now()
	for _, c := range statusCases(now) {
		allocated := func(instances int) uint64 {
			st := healthy()
			c.change(&st)
			enlarge(&st, instances)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			Judge(&st, now, nil)
			Lines(st, true)
			runtime.ReadMemStats(&after)
			return after.TotalAlloc - before.TotalAlloc
		}
		small, large := allocated(8), allocated(64)
		if large > 24*small {
			t.Errorf("[%s] Judge and Lines allocate %d bytes for 8 instances, and %d for 64; want about 8 times as much", c.codes, small, large)
		}
	}
}
