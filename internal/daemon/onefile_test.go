package daemon_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// The tests in this file make a correct edit, but in only one file so far.

// weighs has the weight of HAProxy's guide.
const weighs = "track_interface {\n backend weight 2\n }"

// blog is a second instance.
func blog(priority int, extra ...string) string {
	return strings.NewReplacer("WEB", "BLOG", "id 51", "id 52", daemontest.VIP.String(), second.String()).Replace(daemontest.File(priority, extra...))
}

// wantStays fails unless a machine gets the address, and then keeps it.
func wantStays(t *testing.T, w *daemontest.World, m *daemontest.Machine) {
	t.Helper()
	w.AwaitOwner(daemontest.VIP, m)
	for range 150 {
		if time.Sleep(100 * time.Millisecond); w.Owner(daemontest.VIP) != m {
			t.Fatalf("the address has left %v: %s", m, m.Status().Groups[0].Why)
		}
	}
}

func TestInstanceInOneFileDoesNotOutweighACheck(t *testing.T) {
	for _, nodes := range testutil.Sample(2, 3) {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				files := []string{daemontest.File(101, weighs), daemontest.File(100, weighs), daemontest.File(99, weighs)}
				all := w.Start(files[:nodes]...)
				all[1].Tracked.Set("backend", false)
				mustReload(t, all[1], files[1]+blog(150, weighs, "notify_master /nonexistent/hook"))
				wantStays(t, w, all[0])
				all[1].Tracked.Set("backend", true)
				wantStays(t, w, all[1]) // it alone has the hook
				all[1].Tracked.Set("backend", false)
				wantStays(t, w, all[0])
			})
		})
	}
}

func TestLANInOneFileDoesNotDrawTheAddressToAFailure(t *testing.T) {
	type site struct {
		name, check        string
		instance, linkDown bool
		nodes              int
	}
	for _, c := range testutil.Sample(
		site{name: "an address", check: tracks, nodes: 2},
		site{name: "an instance", check: tracks, instance: true, nodes: 2},
		site{name: "an address and a weight", check: weighs, nodes: 3},
		site{name: "an instance and a weight", check: weighs, instance: true, nodes: 2},
		site{name: "an interface without a cable", check: tracks, linkDown: true, nodes: 2},
	) {
		t.Run(c.name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				files := []string{daemontest.File(101, c.check), daemontest.File(100, c.check), daemontest.File(99, c.check)}
				all := startServed(w, files[:c.nodes]...)
				works := func(does bool) {
					all[1].Units.Set(haproxy, does)
					all[1].Tracked.Set("backend", does)
				}
				all[1].Host().AddLink("vlan7")
				all[1].Host().Configure("vlan7", "172.16.7.2/24")
				if c.linkDown {
					all[0].Host().AddLink("vlan7")
					all[0].Host().ChangeLink("vlan7", func(l *vip.Link) { l.Running = false })
				}
				works(false)
				time.Sleep(time.Minute)
				edited := daemontest.File(100, c.check, "virtual_ipaddress_excluded {", "172.16.7.50/24 dev vlan7", "}")
				if c.instance {
					edited = files[1] + strings.Replace(blog(100, c.check), second.String()+"/24", "172.16.7.50/24 dev vlan7", 1)
				}
				mustReload(t, all[1], edited)
				wantStays(t, w, all[0])
				if all[0].Status().Health.State == api.Healthy {
					t.Error("status is healthy, although the new address is silent")
				}
				works(true)
				wantStays(t, w, all[1]) // it alone can serve all addresses
				works(false)
				wantStays(t, w, all[0])
			})
		})
	}
}

// notify_fault of an old name would stop the service behind addresses that the node still has.
func TestMergedInstancesReportNoFault(t *testing.T) {
	const hook = "notify_fault /nonexistent/hook"
	type site struct {
		ownership string
		reloads   [2]int // the machines, in order
	}
	ownerFirst, standbyFirst := [2]int{0, 1}, [2]int{1, 0}
	for _, c := range testutil.Sample(site{"together", ownerFirst}, site{"together", standbyFirst}, site{"separate", ownerFirst}, site{"separate", standbyFirst}) {
		t.Run(fmt.Sprintf("%s, n%d first", c.ownership, c.reloads[0]+1), func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				head := "raft {\n ownership " + c.ownership + "\n}\n"
				apart := func(priority int) string { return head + daemontest.File(priority, hook) + blog(priority, hook) }
				all := w.Start(apart(150), apart(100))
				for _, i := range c.reloads {
					time.Sleep(10 * time.Second)
					mustReload(t, all[i], head+renamed(daemontest.File(150-50*i, hook, "virtual_ipaddress_excluded {", second.String()+"/24", "}")))
				}
				wantStays(t, w, all[0])
				for _, m := range all {
					if runs := m.Status().Hooks; len(runs) > 0 {
						t.Errorf("%v ran %+v", m, runs)
					}
				}
			})
		})
	}
}

func TestMergedInstanceIsMasterWhileTheNodeOwnsAPart(t *testing.T) {
	const head, hooks = "raft {\n ownership separate\n}\n", "notify_backup /nonexistent/hook\n notify_fault /nonexistent/hook"
	merged := func(priority int) string {
		return head + renamed(daemontest.File(priority, hooks, "virtual_ipaddress_excluded {", second.String()+"/24", "}"))
	}
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(head+daemontest.File(150)+blog(100), head+daemontest.File(100)+blog(150))
		w.AwaitOwner(second, all[1])
		wantStays(t, w, all[0])
		mustReload(t, all[1], merged(100))
		time.Sleep(10 * time.Second)
		if runs := all[1].Status().Hooks; len(runs) > 0 || w.Owner(second) != all[1] {
			t.Fatalf("%v owns the second address, and n2 ran %+v", w.Owner(second), runs)
		}
		mustReload(t, all[0], merged(150))
		w.AwaitOwner(second, all[0])
		time.Sleep(10 * time.Second)
		if runs := all[1].Status().Hooks; len(runs) != 1 || runs[0].Hook != "notify_backup" {
			t.Errorf("n2 has lost its address, and ran %+v", runs)
		}
	})
}
