package daemon_test

import (
	"testing"

	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestResetKnowsEveryFileOfAPair(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		file := "raft {\n ownership separate\n}\n" + daemontest.File(100)
		all := w.Start(file, file)
		w.AwaitHealthy(all...)
		for _, m := range all {
			m.Stop()
			if _, foreign, err := datafiles.List(m.Dir); err != nil || len(foreign) > 0 {
				t.Errorf("package datafiles lacks %q: %v", foreign, err)
			}
		}
	})
}
