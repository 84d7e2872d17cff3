package statuspage

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// maxOutages bounds the record; the oldest are dropped.
const maxOutages = 64

// An Outage is a period in which an address did not answer although no owner was lost. The
// replicated history has only changes of owner.
type Outage struct {
	From time.Time `json:"from"`
	// Until is zero while the outage lasts.
	Until time.Time `json:"until,omitzero"`
	// Removed is the address that was not in the cluster's list, or invalid for another cause.
	Removed netip.Addr `json:"removed,omitzero"`
	Reason  string     `json:"reason"`
}

// Outages records what this daemon has seen since its start. The zero value is ready for use.
type Outages struct {
	mu     sync.Mutex
	listed map[netip.Addr]bool
	all    []Outage
}

// Note compares a status with the previous one.
func (o *Outages) Note(st api.Status, now time.Time) {
	listed, owned := make(map[netip.Addr]bool), true
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			listed[a.Prefix.Addr()], owned = true, owned && g.Owner != ""
		}
	}
	failing, recorded := owned && st.Health.State == api.Outage, false

	o.mu.Lock()
	defer o.mu.Unlock()
	for i, one := range o.all {
		switch {
		case !one.Until.IsZero():
		case listed[one.Removed], !one.Removed.IsValid() && !failing:
			o.all[i].Until = now
		case !one.Removed.IsValid():
			recorded = true
		}
	}
	if failing && !recorded {
		o.all = append(o.all, Outage{From: now, Reason: st.Health.Reason})
	}
	maps.DeleteFunc(o.listed, func(a netip.Addr, _ bool) bool { return listed[a] })
	for _, a := range slices.SortedFunc(maps.Keys(o.listed), netip.Addr.Compare) {
		o.all = append(o.all, Outage{From: now, Removed: a, Reason: fmt.Sprintf("%s was removed from the cluster", a)})
	}
	o.listed, o.all = listed, slices.Delete(o.all, 0, max(len(o.all)-maxOutages, 0))
}

// All returns the outages, oldest first.
func (o *Outages) All() []Outage {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Clone(o.all)
}
