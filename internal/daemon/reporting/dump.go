package reporting

import (
	"errors"

	"github.com/raftvip/raftvip/internal/api"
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
	transitions, routers := make(map[string]hook.Transition), make(map[string]*api.VirtualRouter)
	for _, t := range o.Hooks.Transitions() {
		transitions[t.Name] = t
	}
	for i, v := range status.VRRP {
		routers[v.Instance] = &status.VRRP[i]
	}
	for _, in := range o.File().Instances {
		all = append(all, dump.Instance{File: in, Transition: transitions[in.Name], VRRP: routers[in.Name]})
	}
	return all
}
