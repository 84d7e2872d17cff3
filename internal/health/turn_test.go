package health

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestWhichNodeAStopWaitsFor(t *testing.T) {
	down := func(why api.ServiceCause) api.Service {
		return api.Service{Name: "haproxy", State: api.ServiceDown, Cause: why}
	}
	restarts, up, started := down(api.ServiceRestarted), api.Service{Name: "haproxy", State: api.ServiceUp}, api.Service{Name: "haproxy", State: api.ServiceNew}
	waits := api.Service{Name: "haproxy", State: api.ServiceNew, Cause: api.ServiceRestarted, Waits: true}
	urlFails := api.Service{Name: "http://127.0.0.1/", State: api.ServiceDown}
	type nodes = map[string][]api.Service
	for name, c := range map[string]struct {
		own    api.Service
		waited time.Duration
		others nodes
		want   string
	}{
		"no other node":                     {restarts, 0, nil, ""},
		"a restart":                         {restarts, 0, nodes{"a": {restarts}}, "a"},
		"a restart that takes too long":     {restarts, 25 * time.Second, nodes{"a": {restarts}}, ""},
		"a third node serves":               {restarts, 0, nodes{"a": {restarts}, "c": {up}}, ""},
		"a stop":                            {restarts, 0, nodes{"a": {down(api.ServiceStopped)}}, ""},
		"a shutdown":                        {restarts, 0, nodes{"a": {down(api.ServiceShutDown)}}, ""},
		"no reason yet":                     {restarts, time.Second, nodes{"a": {down("")}}, "a"},
		"no reason for long":                {restarts, 2 * time.Second, nodes{"a": {down("")}}, ""},
		"it has started":                    {restarts, 0, nodes{"a": {started}}, ""},
		"its URL does not pass yet":         {restarts, 0, nodes{"a": {started, urlFails}}, "a"},
		"its URL fails for good":            {restarts, 0, nodes{"a": {up, urlFails}}, ""},
		"an owner with a lower ID waits":    {restarts, 0, nodes{"a": {waits}}, ""},
		"an owner with a higher ID waits":   {restarts, 0, nodes{"c": {waits}}, "c"},
		"that owner cannot wait for a stop": {down(api.ServiceStopped), 0, nodes{"a": {waits}}, "a"},
	} {
		reports := make(map[string]Seen)
		for id, services := range c.others {
			reports[id] = Seen{NodeReport: NodeReport{GroupReport: GroupReport{Services: services}}}
		}
		if got := (Stop{"b", c.own, c.waited}).WaitsFor(reports, func(string) bool { return true }); got != c.want {
			t.Errorf("%s: it waits for %q, want %q", name, got, c.want)
		}
	}
}
