package api

import (
	"slices"
	"time"
)

const (
	// PathTrack makes the cluster track a service, or stop tracking it.
	PathTrack = PathLeader + "service-track"
	// PathServiceStop asks whether a service that is about to stop must wait.
	PathServiceStop = "/v1/service/stop"
)

// A ServiceState is the state of a tracked systemd service on one node.
type ServiceState string

// The states of a service.
const (
	ServiceUp   ServiceState = "up"
	ServiceDown ServiceState = "down"
	// ServiceNew is a service that has just started, or whose tracking is being set up. Its node keeps
	// what it owns, but does not preempt.
	ServiceNew ServiceState = "new"
)

// A Service is a tracked systemd service on one node.
type Service struct {
	Name  string       `json:"name"`
	State ServiceState `json:"state"`
	// Since is when the daemon saw it go up or down.
	Since time.Time `json:"since,omitzero"`
	// Error says why the service cannot be tracked. It then counts as down.
	Error string `json:"error,omitempty"`
}

// Serves reports whether none of the node's tracked services is down.
func (n GroupNode) Serves() bool {
	return !slices.ContainsFunc(n.Services, func(s Service) bool { return s.State == ServiceDown })
}

// A TrackRequest changes the services that the cluster tracks.
type TrackRequest struct {
	Service string `json:"service"`
	Tracked bool   `json:"tracked"`
}

// A ServiceStopRequest names a service of the asked node.
type ServiceStopRequest struct {
	Service string `json:"service"`
}

// A ServiceStop says what the stop of a service waits for.
type ServiceStop struct {
	// Moving is true while the node owns a group that it is about to hand over because of the service.
	Moving bool `json:"moving"`
	// Draining is true until the connections of the node's last moves have finished or are reset.
	Draining bool `json:"draining"`
}
