// Package verdict decides from a status whether clients are served. It is pure. The commands, the
// metrics and the status page all show its result, so they judge alike.
package verdict

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// rules find the causes. Among causes of the same state, that of the earlier rule comes first.
var rules = []func(*judge){
	keepalived, ownership, troubles, conflicts, announcers, routers,
	ownerChecks, ownerHooks, identities, tiebreak, voters, standbys,
}

// Of returns the verdict on a status.
func Of(st api.Status, now time.Time) api.Health {
	j := judge{Status: st, now: now}
	for _, rule := range rules {
		rule(&j)
	}
	if len(j.causes) == 0 {
		return api.Health{State: api.Healthy, Reason: j.serving()}
	}
	slices.SortStableFunc(j.causes, func(a, b api.Cause) int {
		return slices.Index(api.HealthStates, a.State) - slices.Index(api.HealthStates, b.State)
	})
	return api.Health{State: j.causes[0].State, Reason: j.causes[0].Reason, Causes: j.causes}
}

// A judge collects the causes in one status.
type judge struct {
	api.Status
	now    time.Time
	causes []api.Cause
}

// add records a cause once.
func (j *judge) add(state api.HealthState, format string, args ...any) {
	c := api.Cause{State: state, Reason: display.Line(fmt.Sprintf(format, args...))}
	if !slices.Contains(j.causes, c) {
		j.causes = append(j.causes, c)
	}
}

// serving says which machines serve the addresses.
func (j *judge) serving() string {
	var machines []string
	served := make(map[string][]api.Address)
	note := func(machine string, a api.Address) {
		if master := j.otherMaster(a.Instance); master != "" {
			machine = master
		}
		if served[machine] == nil {
			machines = append(machines, machine)
		}
		served[machine] = append(served[machine], a)
	}
	for _, g := range j.Groups {
		for _, a := range g.Addresses {
			note(g.Owner, a)
		}
	}
	for _, v := range j.VRRP {
		for _, a := range v.Addresses {
			note(j.Node.Name, a)
		}
	}
	if len(machines) == 0 {
		return "there is no virtual address"
	}
	var parts []string
	for _, m := range machines {
		parts = append(parts, m+" serves "+named(served[m]))
	}
	return strings.Join(parts, "; ")
}

// otherMaster names the VRRP master of an instance if that is another router, or returns "".
func (j *judge) otherMaster(instance string) string {
	for _, v := range j.VRRP {
		switch {
		case v.Instance != instance || v.Master == nil || v.Up:
		case v.Master.Node != "":
			return v.Master.Node
		default:
			return "the VRRP router " + v.Master.Address.String()
		}
	}
	return ""
}

// named names one or more addresses in a few words.
func named(all []api.Address) string {
	first := all[0].Prefix.Addr().String()
	switch len(all) {
	case 1:
		return first
	case 2:
		return first + " and " + all[1].Prefix.Addr().String()
	}
	return fmt.Sprintf("%s and %d more addresses", first, len(all)-1)
}
