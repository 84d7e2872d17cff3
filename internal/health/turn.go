package health

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// A Stop is the pending stop of a proxy on a node that leads a group. service/DESIGN.md explains the turns.
type Stop struct {
	// Node is the node's ID.
	Node    string
	Service api.Service
	Waited  time.Duration
}

// WaitsFor returns the ID of the node whose restart the stop waits for, or "". others are the eligible nodes' reports for the group, by ID.
func (s Stop) WaitsFor(others map[string]Seen, owns func(id string) bool) (awaited string) {
	if s.Waited >= stopbudget.Drain {
		return ""
	}
	for id, h := range others {
		waits := h.WaitsForTurn()
		goesLast := waits && owns(id) && id < s.Node && s.restarts(s.Service)
		switch {
		case goesLast, !waits && len(h.Failures().Down()) == 0:
			return ""
		case s.expects(h.GroupReport):
			awaited = max(awaited, id)
		}
	}
	return awaited
}

// expects reports whether a node will serve once its restart has ended. Its check URL passes a moment after its proxy has started.
func (s Stop) expects(h GroupReport) (returns bool) {
	for _, one := range h.Services {
		switch stops := one.State == api.ServiceDown || one.Waits; {
		case one.IsCheck():
		case stops && !s.restarts(one):
			return false
		case stops || one.JustStarted():
			returns = true
		}
	}
	return returns
}

// restarts reports whether a service that stops will start again. Its node needs a moment to learn that from systemd.
func (s Stop) restarts(service api.Service) bool {
	unknown := service.Cause == "" && service.Error == "" && s.Waited < stopbudget.ServiceMove
	return unknown || service.Cause == api.ServiceRestarted || service.Cause == api.ServiceStarting
}

// WaitsForTurn reports whether the node serves only until another one has restarted its proxy.
func (h GroupReport) WaitsForTurn() bool {
	return slices.ContainsFunc(h.Services, func(s api.Service) bool { return s.Waits })
}
