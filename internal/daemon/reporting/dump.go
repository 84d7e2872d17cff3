package reporting

import (
	"errors"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/monitor/dump"
)

// A Dump is one of the files that keepalived writes on a signal.
type Dump string

// Dumps, by the names of "keepalived --signum".
const (
	DumpData  Dump = "DATA"
	DumpStats Dump = "STATS"
	DumpJSON  Dump = "JSON"
)

// Dump writes one, and returns its path.
func (o *Observers) Dump(what Dump) (path string, err error) {
	c := o.File()
	all := o.instances(o.Server.StatusHere())
	content := []byte(nil)
	switch what {
	case DumpData:
		path, content = dump.DataFile, dump.Data(c.Global.RouterID, all)
	case DumpStats:
		path, content = dump.StatsFile, dump.Stats(all)
	case DumpJSON:
		path = dump.JSONFile
		content, err = dump.JSON(all, c.Global.JSONVersion)
	}
	return path, errors.Join(err, dump.Write(path, content))
}

// instances are those of the node's file, each with its state.
func (o *Observers) instances(status api.Status) []dump.Instance {
	var all []dump.Instance
	transitions := o.Hooks.Transitions()
	for _, in := range o.File().Instances {
		one := dump.Instance{File: in}
		for _, t := range transitions {
			if t.Name == in.Name {
				one.Transition = t
			}
		}
		for i, v := range status.VRRP {
			if v.Instance == in.Name {
				one.VRRP = &status.VRRP[i]
			}
		}
		all = append(all, one)
	}
	return all
}
