package grouprunner

import (
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/health"
)

func TestHookOrFIFOMayStartServices(t *testing.T) {
	for _, c := range []struct {
		fifos  []*config.FIFO
		duties health.Duties
		want   bool
	}{
		{nil, health.Duties{Hooks: true}, false},
		{nil, health.Duties{MasterHook: true}, true},
		{[]*config.FIFO{{}}, health.Duties{}, true},
	} {
		file := new(config.Config)
		file.FIFOs = c.fifos
		if got := mayStartServices(file, c.duties); got != c.want {
			t.Errorf("%d FIFOs and %+v: got %v", len(c.fifos), c.duties, got)
		}
	}
}
