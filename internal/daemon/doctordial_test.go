package daemon_test

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A node that starts without a leader knows no member until an election has ended.
func TestDoctorWaitsForANodeThatHasJustStarted(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(100), daemontest.File(100), daemontest.File(100))
		time.Sleep(5 * time.Second)
		all[2].Stop()
		all[1].Stop()
		time.Sleep(5 * time.Second)
		all[1].Start()
		asker := all[0].Node()
		var dials []doctor.Dial
		request := api.DoctorDial{To: []string{all[1].Node().Self().NodeID}}
		testutil.Must(t, asker.Call(t.Context(), asker.LastKnownState().Nodes[asker.Self().NodeID].Address, api.PathDoctorDial, request, &dials))
		if len(dials) != 1 || dials[0].Error != "" {
			t.Errorf("doctor finds %+v", dials)
		}
	})
}
