package daemon_test

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

func wantRemovalPending(t *testing.T, m *daemontest.Machine, text string) {
	t.Helper()
	st := m.Status()
	if !slices.ContainsFunc(st.Problems, func(p api.Problem) bool { return p.Code == "removal-pending" && strings.Contains(p.String(), text) }) {
		t.Errorf("%v does not report a removal that waits with %q: %q", m, text, st.Warnings)
	}
}

func TestRollingRemovalIsHealthyAfterEachNode(t *testing.T) {
	address := "virtual_ipaddress {\n" + second.String() + "/24\n}"
	for name, before := range map[string]func(int) string{
		"an address": func(priority int) string {
			return daemontest.File(priority, tracks, strings.Replace(address, " ", "_excluded ", 1))
		},
		"an instance": func(priority int) string {
			return daemontest.File(priority, tracks) + "vrrp_instance OLD {\ninterface " + daemontest.Link + "\n" + address + "\n" + tracks + "\n}\n"
		},
	} {
		for first, role := range []string{"owner", "standby"} {
			t.Run(name+", first on the "+role, func(t *testing.T) {
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					all := startServed(w, before(150), before(100))
					restartWith(all[first], daemontest.File(150-50*first, tracks))
					w.AwaitHealthy(all...)
					for _, m := range all {
						wantRemovalPending(t, m, "make the same change on "+all[1-first].Name)
					}
					restartWith(all[1-first], daemontest.File(100+50*first, tracks))
					if st := all[first].Status(); len(st.Problems) > 0 || w.Owner(second) != nil {
						t.Errorf("%v has the address, and status says %q", w.Owner(second), st.Warnings)
					}
				})
			})
		}
	}
}

// old returns an instance with the second address.
func old(lines string) string {
	return "vrrp_instance OLD {\ninterface " + daemontest.Link + "\nvirtual_ipaddress {\n" + second.String() + "/24\n}\n" + lines + "\n}\n"
}

func TestStandbyWhoseFileHasLostAnInstanceIsDegradedForHooksOrRoutes(t *testing.T) {
	const hook = "notify_stop /bin/true\nnotify_fault /bin/true"
	checked := "vrrp_instance CHECKED {\ninterface " + daemontest.Link + "\nvirtual_ipaddress {\n192.0.2.77/24\n}\n" + tracks + "\n}\n"
	for name, c := range testutil.SampleNamed(map[string]struct {
		kept, removed string
		degraded      bool
	}{
		"hooks":                      {removed: old(hook), degraded: true},
		"routes":                     {removed: old("virtual_routes {\n198.51.100.0/24 dev " + daemontest.Link + "\n}"), degraded: true},
		"a sync group's hooks":       {removed: old("") + "vrrp_sync_group G {\ngroup {\nOLD\n}\n" + hook + "\n}\n", degraded: true},
		"a check before the hooks":   {kept: hook, removed: checked + old(hook), degraded: true},
		"only a check, beside hooks": {kept: hook, removed: old(tracks)},
	}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				file := func(priority int) string { return daemontest.File(priority, tracks, c.kept) }
				all := startServed(w, file(150)+c.removed, file(100)+c.removed)
				restartWith(all[1], file(100))
				time.Sleep(5 * time.Second)
				for _, m := range all {
					if st := m.Status(); hasProblem(m, "file-lacks-instance") != c.degraded || (st.Health.State == api.Degraded) != c.degraded {
						t.Errorf("%v says %v: %q", m, st.Health, st.Warnings)
					}
				}
			})
		})
	}
}

// The manual tells a play to write all files before it reloads or restarts any node.
func TestInstanceWithHooksIsRetiredOnceAllFilesAreWritten(t *testing.T) {
	for name, apply := range map[string]func(*testing.T, *daemontest.Machine, string){
		"restart": func(_ *testing.T, m *daemontest.Machine, text string) { restartWith(m, text) },
		"reload":  func(t *testing.T, m *daemontest.Machine, text string) { mustReload(t, m, text) },
	} {
		for first, role := range []string{"owner", "standby"} {
			t.Run(name+", first on the "+role, func(t *testing.T) {
				testutil.Long(t)
				daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
					files, hooked := []string{daemontest.File(150, tracks), daemontest.File(100, tracks)}, old("notify_fault /bin/true")
					all := startServed(w, files[0]+hooked, files[1]+hooked)
					for i, m := range all {
						m.WriteConfig(files[i])
					}
					for _, i := range []int{first, 1 - first} {
						apply(t, all[i], files[i])
						w.AwaitHealthy(all...)
					}
					w.AwaitOwner(second, nil)
				})
			})
		}
	}
}

func TestHistoryCountsAnOutageOnce(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		began := time.Now()
		p.second.Units.Set(haproxy, false)
		time.Sleep(time.Second)
		p.first.Units.SetUnmarked(haproxy, false)
		p.after(12*time.Second, p.first, "outage")
		p.second.Units.Set(haproxy, true)
		p.after(15*time.Second, p.second, "degraded")
		sum, history := 0.0, daemontest.Must[[]api.Move](p.second, api.PathHistory, struct{}{})
		for _, m := range history {
			if m.At.After(began) {
				sum += m.Gap + m.Failing
			}
		}
		if sum < 10 || sum > 14 {
			t.Errorf("the history accounts for %.1f s of 12: %+v", sum, history)
		}
	})
}

// The next owner writes the entry, and as a standby it gets the owner's report once a second.
func TestOutageInTheHistoryBeginsWithTheFailure(t *testing.T) {
	for _, phase := range testutil.Sample(0, 400*time.Millisecond, 800*time.Millisecond) {
		withServedPair(t, nil, func(t *testing.T, p servedPair) {
			p.second.Units.Set(haproxy, false)
			time.Sleep(4*time.Second + phase)
			failed := time.Now()
			p.first.Units.Set(haproxy, false)
			time.Sleep(3 * time.Second)
			p.second.Units.Set(haproxy, true)
			p.after(15*time.Second, p.second, "degraded")
			history := daemontest.Must[[]api.Move](p.second, api.PathHistory, struct{}{})
			i := slices.IndexFunc(history, func(m api.Move) bool { return m.Outage && m.At.After(failed.Add(-time.Second)) })
			if i < 0 {
				t.Fatalf("the history lacks the outage: %+v", history)
			}
			if late := history[i].At.Sub(failed); late.Abs() > 50*time.Millisecond {
				t.Errorf("phase %v: the entry begins %v after the failure", phase, late)
			}
		})
	}
}

func TestOverlapThatHasEndedIsAWarningAndAnEntry(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.first.HearClaim(vip.Conflict{Addr: daemontest.VIP, MAC: macOf(t, p.second), Link: 1})
		p.after(3*time.Second, p.first, "outage: TWO NODES CLAIM")
		p.after(5*time.Second, p.first, "healthy")
		p.wantHistory("two owners: n2 also answered")
		if _, metrics := p.second.Get("/metrics"); !strings.Contains(metrics, `raftvip_problems{code="past-two-owners",severity="warning"} 1`) {
			t.Error("the alert has no metric")
		}
	})
}

func macOf(t *testing.T, m *daemontest.Machine) net.HardwareAddr {
	links, err := m.Host().Links()
	if err != nil {
		t.Fatal(err)
	}
	return links[slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == daemontest.Link })].MAC
}

func TestPairWithAClosedPortSaysHowToMoveAService(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.first.CutFrom(p.second)
		time.Sleep(10 * time.Second)
		p.first.Units.Set(haproxy, false)
		time.Sleep(10 * time.Second)
		for _, m := range []*daemontest.Machine{p.first, p.second} {
			if said := m.Status().Warnings; !mentions(said, "on n1: systemctl stop raftvip") || p.Owner(daemontest.VIP) != p.first {
				t.Errorf("%v owns, and %v says %q", p.Owner(daemontest.VIP), m, said)
			}
		}
		p.first.Stop()
		p.AwaitOwner(daemontest.VIP, p.second)
	})
}

func TestOwnerWhoseFileHasLostAnInstanceIsDegraded(t *testing.T) {
	checked := old(tracks)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := startServed(w, daemontest.File(250)+checked, daemontest.File(100)+checked, daemontest.File(50)+checked)
		// A rolling removal leaves the addresses on a node that still has the instance.
		for i, priority := range []int{250, 100} {
			restartWith(all[i], daemontest.File(priority))
			w.AwaitHealthy(all...)
		}
		daemontest.Must[api.TransferResult](all[0], api.PathTransfer, api.TransferRequest{Node: "n1"})
		time.Sleep(2 * time.Second)
		if w.Owner(second) != all[0] || !hasProblem(all[2], "file-lacks-instance") {
			t.Errorf("%v has the address without its check, and status says %q", w.Owner(second), all[2].Status().Health)
		}
	})
}
