package daemontest

import (
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestClustersSurviveEachWayToLoseTheOwner(t *testing.T) {
	for size, files := range testutil.SampleNamed(map[string][]string{"pair": {File(150), File(100)}, "three voters": {File(150), File(100), File(50)}}) {
		t.Run(size, func(t *testing.T) {
			Run(t, func(t *testing.T, w *World) {
				all := w.Start(files...)
				first := all[0]
				for _, lose := range []func() (undo func()){
					first.PowerOff, first.Isolate,
					func() func() { first.Kill(); return first.Start },
					func() func() { first.Stop(); return first.Start },
				} {
					w.AwaitOwner(VIP, first)
					w.AwaitHealthy(all...)
					undo := lose()
					w.AwaitOwner(VIP, all[1])
					undo()
				}
			})
		})
	}
}
