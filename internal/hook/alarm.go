package hook

import (
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// This file decides when a change of the cluster's health is worth a message.

const (
	// outageLasts is how long a new outage must last. That outlasts a failover.
	outageLasts = 10 * time.Second
	// changeLasts is that time for every other change. It outlasts a reboot, and keeps a fault that flaps quiet.
	changeLasts = 2 * time.Minute
)

// A Trouble identifies the worst problem that no drain explains. The zero value means that there is none.
type Trouble struct {
	Code   string `json:"code"`
	Node   string `json:"node,omitempty"`
	Outage bool   `json:"outage,omitempty"`
}

// faults returns the problems that need an operator, worst first.
func faults(problems []api.Problem) (all []api.Problem) {
	for _, p := range problems {
		if p.Severity != api.Warning && !p.Planned {
			all = append(all, p)
		}
	}
	return all
}

func troubleIn(problems []api.Problem) Trouble {
	all := faults(problems)
	if len(all) == 0 {
		return Trouble{}
	}
	return Trouble{all[0].Code, all[0].Node, api.HealthState(all[0].Severity) == api.Outage}
}

// An alarm follows the trouble of a node.
type alarm struct {
	told, seen Trouble
	// since is when seen began. Troubles can replace each other without a pause, so anySince and outageSince
	// are when there last was none, or no outage.
	since, anySince, outageSince time.Time
}

func newAlarm(told Trouble, now time.Time) alarm {
	return alarm{told: told, since: now}
}

// observe takes the present trouble, and reports whether to tell it. The caller then sets told.
func (a alarm) observe(t Trouble, now time.Time) (next alarm, tell bool) {
	var none Trouble
	if t != a.seen {
		a.since = now
	}
	if a.seen == none {
		a.anySince = now
	}
	if !a.seen.Outage {
		a.outageSince = now
	}
	a.seen = t
	switch {
	case t == a.told:
		return a, false
	case t.Outage && !a.told.Outage && now.Sub(a.outageSince) >= outageLasts:
		return a, true
	case a.told == none && !t.Outage:
		return a, now.Sub(a.anySince) >= changeLasts
	}
	return a, now.Sub(a.since) >= changeLasts
}
