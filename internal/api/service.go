package api

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

const (
	// PathTrack makes the cluster track a service, or stop tracking it.
	PathTrack = PathLeader + "service-track"
	// PathAcceptClosed ends the alarm about a port that was closed to the other nodes on purpose.
	PathAcceptClosed = "/v1/service/accept-closed"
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

// A ServiceCause says why a service is down.
type ServiceCause string

// The causes.
const (
	ServiceCrashed   ServiceCause = "crashed"
	ServiceHung      ServiceCause = "hung"
	ServiceRestarted ServiceCause = "restarted"
	ServiceStopped   ServiceCause = "stopped"
	// ServiceEnded may be a stop or a failure. systemd does not say which.
	ServiceEnded    ServiceCause = "ended"
	ServiceShutDown ServiceCause = "shutdown"
	ServiceStarting ServiceCause = "starting"
	ServiceAbsent   ServiceCause = "absent"
	// ServiceFailed is the cause of a URL.
	ServiceFailed ServiceCause = "failed"
)

// Phrase returns words that read well after the service's name.
func (c ServiceCause) Phrase() string {
	switch c {
	case ServiceRestarted, ServiceStopped:
		return "was " + string(c)
	case ServiceShutDown:
		return "went down with its machine"
	case ServiceStarting:
		return "is still starting"
	case ServiceAbsent:
		return "is not installed"
	}
	return string(c)
}

// A Service is a tracked systemd service on one node, or the URL of the cluster's check.
type Service struct {
	Name  string       `json:"name"`
	State ServiceState `json:"state"`
	// Since is when the daemon saw it go up or down.
	Since time.Time `json:"since,omitzero"`
	// Error says why the service cannot be tracked. It then counts as down.
	Error string `json:"error,omitempty"`
	// Checking is set for a new service whose state is not known yet.
	Checking bool `json:"checking,omitempty"`
	// Presumed is set while Checking, if nothing shows yet that the service runs. Only the node itself knows it.
	Presumed bool `json:"-"`
	// Starting is set while systemd starts a service that is down, whatever its Cause. Only the node itself knows it.
	Starting bool `json:"-"`
	// Cause is why the service is down, or why a new one was: "crashed", "hung", "restarted", "stopped", "ended",
	// "shutdown", "starting", "absent" or, for a URL, "failed". Detail says how a URL has failed.
	Cause  ServiceCause `json:"cause,omitempty"`
	Detail string       `json:"detail,omitempty"`
	// Unbound is an address on which the service has failed to listen, because the node lacks it and ip_nonlocal_bind is off.
	Unbound string `json:"unbound,omitempty"`
	// Unnoticed is for how long it was seen to hang or fail before it counted as down.
	Unnoticed float64 `json:"unnoticed_seconds,omitempty"`
	// Unseen is set if only a poll has found the service gone. It is the time from the last poll that saw the service
	// until it counted as down.
	Unseen float64 `json:"unseen_seconds,omitempty"`
	// Adopted is set for a new service that already ran when its tracking began.
	Adopted bool `json:"adopted,omitempty"`
	// Waits is set for a proxy whose stop waits until another node has restarted its own. It serves, and counts as new.
	Waits bool `json:"waits,omitempty"`
	// Held is set while a restart waits for the daemon, so that the service still serves. Only the node itself knows it.
	Held bool `json:"-"`
	// Full is set for a service that does not hang, but whose queue of new connections does not shrink.
	Full bool `json:"full,omitempty"`
	// ReloadFailed is set for a service that runs although its last reload has failed.
	ReloadFailed bool `json:"reload_failed,omitempty"`
}

// IsCheck reports whether it is the URL of the cluster's check. No unit can have such a name.
func (s Service) IsCheck() bool { return strings.Contains(s.Name, "://") }

// ShowsAnswers reports whether it is a check that needs an answer of the application. One that only connects
// also passes on a database that is not promoted yet.
func (s Service) ShowsAnswers() bool {
	return s.IsCheck() && !strings.HasPrefix(strings.ToLower(s.Name), "tcp://")
}

// JustStarted reports whether the service itself is new, and not only its tracking.
func (s Service) JustStarted() bool {
	return s.State == ServiceNew && !s.Checking && !s.Adopted && !s.Waits
}

// Failed reports whether the service is down although nobody has asked for that.
func (s Service) Failed() bool {
	return s.State == ServiceDown && slices.Contains([]ServiceCause{ServiceCrashed, ServiceHung, ServiceFailed}, s.Cause)
}

// AwaitsMove reports whether the service is being stopped on purpose. It then serves until the addresses have left,
// unless only a poll has found it gone.
func (s Service) AwaitsMove() bool { return s.Cause == ServiceStopped || s.Cause == ServiceShutDown }

// WhatHappened describes the Cause for the history.
func (s Service) WhatHappened() string {
	if s.IsCheck() {
		return cause.CheckFailed + " (" + s.Detail + ")"
	}
	return s.Name + " " + s.Cause.Phrase()
}

// BindCommand returns a line of shell that starts a service with an Unbound address, now and at every boot.
func (s Service) BindCommand() string {
	return sysctl.Command(sysctl.NonlocalBindFor(s.Unbound)+"=1") + " && systemctl reset-failed " + s.Name + "; systemctl enable --now " + s.Name
}

// Serves reports whether none of the node's tracked services is down.
func (n GroupNode) Serves() bool {
	return !slices.ContainsFunc(n.Services, func(s Service) bool { return s.State == ServiceDown })
}

// AllPass reports whether something is tracked, and all of it is known to work.
func AllPass(all []Service) bool {
	return len(all) > 0 && !slices.ContainsFunc(all, func(s Service) bool { return s.State == ServiceDown || s.Checking })
}

// A TrackRequest changes the services that the cluster tracks.
type TrackRequest struct {
	Service string `json:"service"`
	Tracked bool   `json:"tracked"`
	// Force tracks a service that no node has.
	Force bool `json:"force,omitempty"`
}

// An AcceptClosedRequest names a TCP port.
type AcceptClosedRequest struct {
	Port uint16 `json:"port"`
}

// A ServiceStopRequest names a service of the asked node.
type ServiceStopRequest struct {
	Service string `json:"service"`
}

// A ServiceStop says what the stop of a service waits for.
type ServiceStop struct {
	// Moving is true while the node owns a group that it is about to hand over because of the service, or may be about to get one.
	Moving bool `json:"moving"`
	// Delivering is true while a cloud provider may still deliver to the node.
	Delivering bool `json:"delivering,omitempty"`
	// Draining is true until the connections of the node's last moves have finished or are reset, or until no
	// other node serves. Connections counts them.
	Draining    bool `json:"draining"`
	Connections int  `json:"connections,omitempty"`
	// Reload says what the node does about the keep-alive connections among them.
	Reload ProxyReload `json:"reload,omitzero"`
	// After names the node whose proxy must finish its restart first.
	After string `json:"after,omitempty"`
}
