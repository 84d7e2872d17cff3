package owner

import (
	"testing"
	"time"
)

func TestObserversAreWokenByEachChangeThatConcernsThem(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*View)
		wakes  bool
	}{
		"another iteration":          {func(v *View) { v.LastIteration += time.Second }, false},
		"a new fault":                {func(v *View) { v.Faults = []string{"interface eth0 is down"} }, true},
		"an instance that is down":   {func(v *View) { v.Outage.Instances = []string{"web"} }, true},
		"another owner":              {func(v *View) { v.Owner = "lb2" }, true},
		"a takeover":                 {func(v *View) { v.Owning, v.Announced = true, true }, true},
		"a takeover without its ARP": {func(v *View) { v.Owning = true }, false},
	} {
		standby := View{LastIteration: time.Second, Owner: "lb1", Term: 2}
		views := publisher{latest: standby, notified: standby, changed: make(chan struct{})}
		awaited := views.changed
		c.change(&views.latest)
		views.notify()
		if woken := views.changed != awaited; woken != c.wakes {
			t.Errorf("%s: woken is %v", name, woken)
		}
	}
}
