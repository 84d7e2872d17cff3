package health

import (
	"encoding/json"
	"slices"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
)

const (
	// The leader refuses a report above maxReport bytes, and relays at most maxReports in all.
	maxReport  = 256 << 10
	maxReports = 1 << 20
	// keptDetails is the most entries that a list keeps in an abridged report, and keptText the most
	// bytes of a configuration error.
	keptDetails = 16
	keptText    = 4096
)

// Encode returns the report for a cluster with that many members. If the report is too long, Encode
// omits details that are only displayed: a node whose report is refused could never take over.
func (h NodeReport) Encode(members int) (encoded []byte, abridged bool) {
	limit := min(maxReport, maxReports/max(members, 1))
	for keep := keptDetails; ; keep /= 4 {
		b, err := json.Marshal(h)
		if err != nil {
			panic("health: cannot encode the report: " + err.Error()) // plain data
		}
		if len(b) <= limit || keep == 0 {
			return b, abridged
		}
		h, abridged = h.abridge(keep), true
	}
}

// abridge returns a copy whose lists have at most keep entries, all of them about problems.
func (h NodeReport) abridge(keep int) NodeReport {
	groups := make(map[string]GroupReport, len(h.Groups))
	for id, g := range h.Groups {
		groups[id] = g.abridge(keep)
	}
	h.GroupReport, h.Groups = h.GroupReport.abridge(keep), groups
	h.Drift, h.ConfigError = first(h.Drift, keep), h.ConfigError[:min(len(h.ConfigError), keptText)]
	h.MasterHooks = first(h.MasterHooks, keep)
	h.Knocks = first(slices.DeleteFunc(slices.Clone(h.Knocks), func(k Knock) bool { return k.State != api.PortClosed }), keep)
	h.Announcers = first(slices.DeleteFunc(slices.Clone(h.Announcers), func(a api.Announcer) bool {
		return a.Error == "" && a.Unready == "" && a.Warning == "" && a.Wanted == a.Here
	}), keep)
	return h
}

func (h GroupReport) abridge(keep int) GroupReport {
	all := h.Check.Instances
	h.Check.Instances = first(slices.DeleteFunc(slices.Clone(all), func(in check.InstanceReport) bool {
		return in.Ready && !in.Degraded && len(in.Faults) == 0
	}), keep)
	h.Ports = first(h.Ports, keep)
	h.Check.Omitted += len(all) - len(h.Check.Instances)
	h.Check.Faults, h.Faults, h.Out, h.Foreign = first(h.Check.Faults, keep), first(h.Faults, keep), first(h.Out, keep), first(h.Foreign, keep)
	return h
}

func first[T any](list []T, n int) []T { return list[:min(len(list), n)] }
