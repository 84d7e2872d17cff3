package grouprunner

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/placement"
)

// cachedDuties saves the ownership loop from reading all instances in each iteration. Only that loop uses it.
type cachedDuties struct {
	file      *config.Config
	instances []state.Instance
	duties    health.Duties
}

func (c *cachedDuties) of(file *config.Config, instances []state.Instance) health.Duties {
	if c.file != file || !placement.Same(c.instances, instances) {
		*c = cachedDuties{file, instances, health.DutiesOf(file, instances)}
	}
	return c.duties
}
