package tiebreak_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func drainSelf(m *dt.Machine) error {
	_, err := dt.Call[api.Done](m, api.PathDrain, api.DrainRequest{Node: m.Name, Drained: true})
	return err
}

func TestDrainWithoutAReadySuccessorChangesNothing(t *testing.T) {
	for name, fault := range map[string]func(lanPair) (heal func()){
		"the standby has just died": func(p lanPair) func() { return p.standby.PowerOff() },
		"only heartbeats reach it": func(p lanPair) func() {
			_, in := p.standby.Directions()
			return p.Net.CutStreams(in...)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				heal := fault(p)
				p.withoutGap(p.owner, func() {
					if drainSelf(p.owner) == nil {
						p.t.Error("drain has succeeded")
					}
				})
				heal()
				p.AwaitHealthy(p.owner, p.standby)
				if slices.ContainsFunc(p.owner.Status().Nodes, func(n api.Node) bool { return n.Drained }) {
					p.t.Error("the refused drain has taken effect")
				}
			})
		})
	}
}

func TestDrainWaitsUntilTheSuccessorHasTheLog(t *testing.T) {
	onLAN(t, dt.LANFaults{}, func(p lanPair) {
		_, in := p.standby.Directions()
		time.AfterFunc(400*time.Millisecond, p.Net.CutStreams(in...))
		p.LongestGap()
		if err := drainSelf(p.owner); err != nil {
			p.t.Fatal(err)
		}
		p.AwaitOwner(dt.VIP, p.standby)
		if gap := p.LongestGap(); gap > 50*time.Millisecond {
			p.t.Errorf("no node answered for %v", gap)
		}
	})
}

func TestDrainSucceedsOnlyIfTheProviderHasMovedTheAddress(t *testing.T) {
	for name, fault := range map[string]dt.CloudFault{"works": dt.CloudWorks, "fails": dt.CloudFails, "hangs": dt.CloudHangs, "denies": dt.CloudDenies} {
		t.Run(name, func(t *testing.T) {
			inCloud(t, dt.File(100), func(p cloudPair) {
				if fault != dt.CloudWorks {
					p.Cloud.Set(fault)
					for range 2 {
						if err := drainSelf(p.a); err == nil || !strings.Contains(err.Error(), "has not confirmed") {
							p.t.Fatalf("%v has the address, and drain says: %v", p.Cloud.Holder(dt.VIP), err)
						}
					}
					p.Cloud.Set(dt.CloudWorks)
					p.Await(10*time.Minute, func() error { time.Sleep(time.Second); return p.agrees() })
					time.Sleep(2 * time.Second) // until the owner has reported it
				}
				if err := drainSelf(p.a); err != nil || p.Cloud.Holder(dt.VIP) != p.b {
					p.t.Errorf("%v has the address, and drain says: %v", p.Cloud.Holder(dt.VIP), err)
				}
			})
		})
	}
}

// Maintenance may stop the application on both nodes first. No move will follow, and no client is served.
func TestDrainOfANodeInFaultNeedsNoSuccessor(t *testing.T) {
	inCloud(t, dt.File(100, "track_interface { backend }"), func(p cloudPair) {
		for _, m := range []*dt.Machine{p.b, p.a} {
			m.Tracked.Set("backend", false)
			time.Sleep(5 * time.Second)
		}
		for _, m := range []*dt.Machine{p.b, p.a} {
			if err := drainSelf(m); err != nil {
				p.t.Error(err)
			}
		}
	})
}

func TestDrainFailsWhileTheNodeStillOwns(t *testing.T) {
	file := func(web, other int) string {
		return "raft {\n ownership separate\n}\n" + dt.File(web) + strings.NewReplacer("WEB", "API", "51", "52", ".100", ".101").Replace(dt.File(other))
	}
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m, second := w.Start(file(150, 100), file(100, 150), file(90, 90)), dt.VIP.Next()
		time.Sleep(10 * time.Second)
		w.AwaitOwner(second, m[1])
		_, in := m[1].Directions()
		heal := w.Net.CutStreams(in...) // it keeps its lease, but does not learn of the drain
		request := api.DrainRequest{Node: m[1].Name, Drained: true}
		if done, err := dt.Call[api.Done](m[0], api.PathDrain, request); err == nil || !strings.Contains(err.Error(), "still owns") {
			t.Errorf("%v owns, and drain says %q, %v", w.Owner(second), done.Message, err)
		}
		heal()
		w.AwaitOwner(second, m[0])
		dt.Must[api.Done](m[0], api.PathDrain, request)
	})
}

func TestBootOfADrainedNodeIsMaintenance(t *testing.T) {
	for _, setting := range []string{"lan", register} {
		t.Run(setting[:3], func(t *testing.T) {
			onLAN(t, dt.LANFaults{}, func(p lanPair) {
				_, err := set(p.owner, setting)
				testutil.Must(p.t, errors.Join(err, drainSelf(p.standby)))
				p.standby.Stop()
				time.Sleep(5 * time.Second)
				p.standby.Start()
				// A peer that is on the LAN before it has connected cannot be told from a closed port.
				for range 100 {
					for _, m := range p.Machines {
						if st := m.Status(); st.Tiebreak != nil && st.Tiebreak.Away == nil && st.Health.Maintenance == nil {
							p.t.Fatalf("%v says %q; want maintenance", m, st.Health)
						}
					}
					time.Sleep(20 * time.Millisecond)
				}
			})
		})
	}
}
