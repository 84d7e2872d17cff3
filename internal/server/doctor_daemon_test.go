package server_test

import (
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestDoctorRunsOnAllNodesAtOnce(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, _, _, _ *dt.Machine) {
		// With a delay, each doctor gets its own node first, and the others refuse it.
		for _, m := range w.Machines {
			out, _ := m.Directions()
			for _, d := range out {
				w.Net.Delay(d, time.Millisecond)
			}
		}
		var all sync.WaitGroup
		for _, m := range w.Machines {
			all.Go(func() {
				for _, f := range dt.Must[doctor.Report](m, api.PathDoctor, none).Findings {
					if f.Result == doctor.Fail {
						t.Errorf("doctor on %s: %+v", m, f)
					}
				}
			})
		}
		all.Wait()
		// A refused doctor that keeps its other members can starve all doctors.
		for _, m := range w.Machines {
			if got := m.Probes.Load(); got != 3 {
				t.Errorf("%s ran %d whole probes, want one for each of 3 doctors", m, got)
			}
		}
	})
}
