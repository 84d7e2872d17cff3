package reporting

import (
	"errors"

	"github.com/raftvip/raftvip/internal/hook"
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
	s := o.snapshot()
	c, all := s.File, o.instances(s)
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
func (o *Observers) instances(s view) (all []dump.Instance) {
	transitions := make(map[string]hook.Transition)
	for _, t := range o.Hooks.Transitions() {
		transitions[t.Name] = t
	}
	for _, in := range s.File.Instances {
		one := dump.Instance{File: in, Transition: transitions[in.Name]}
		if router, speaks := s.Routers[in.Name]; speaks {
			one.VRRP = &router
		}
		all = append(all, one)
	}
	return all
}
