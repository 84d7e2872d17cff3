package health

import (
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestHookOrFIFOMayStartServices(t *testing.T) {
	for _, c := range []struct {
		fifos  []*config.FIFO
		duties Duties
		want   bool
	}{
		{nil, Duties{Hooks: true}, false},
		{nil, Duties{MasterHook: true}, true},
		{[]*config.FIFO{{}}, Duties{}, true},
	} {
		file := new(config.Config)
		file.FIFOs = c.fifos
		if got := c.duties.MayStartServices(file); got != c.want {
			t.Errorf("%d FIFOs and %+v: got %v", len(c.fifos), c.duties, got)
		}
	}
}
