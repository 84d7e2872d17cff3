package server_test

import (
	"sync"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestDoctorRunsOnAllNodesAtOnce(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, _, _, _ *dt.Machine) {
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
	})
}
