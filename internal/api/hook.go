package api

import "time"

// Hook is the last run of one hook command in a node's configuration, such as notify_master.
type Hook struct {
	// Kind is "INSTANCE" or "GROUP" (a vrrp_sync_group), and Name is its name. Both are "" for a
	// hook of the whole node.
	Kind string `json:"kind,omitempty"`
	Name string `json:"name,omitempty"`
	// Hook is the configuration keyword, and State is the state that the hook was run for.
	Hook  string `json:"hook"`
	State string `json:"state,omitempty"`
	// At is when the command started, and Took is how long it ran.
	At   time.Time `json:"at"`
	Took float64   `json:"took_seconds"`
	// Running is true until the command ends. Exited is true if it exited by itself, with Status.
	Running bool `json:"running,omitempty"`
	Exited  bool `json:"exited"`
	Status  int  `json:"exit_status"`
	// Result is the outcome as text. Output is the last line that the command wrote.
	Result string `json:"result,omitempty"`
	Output string `json:"output,omitempty"`
	// Retry is true while the command runs again after a failure. Result and Output are then those of that failure.
	Retry bool `json:"retry,omitempty"`
	// Outdated is true if the command ended under hook_overlap, after its state had, or if a stop has left it running. Its result is then no failure.
	Outdated bool `json:"outdated,omitempty"`
}

// Failed reports whether the last run that has ended was a failure. A retry changes that only by its success.
func (h Hook) Failed() bool {
	succeeded := h.Exited && h.Status == 0
	endedBadly := !h.Running && !succeeded && !h.Outdated
	return h.Retry || endedBadly
}

// A HookRunRequest asks a node to repeat the commands of its current state.
type HookRunRequest struct {
	// Names limits that to some instances and sync groups.
	Names []string `json:"names,omitempty"`
}

// A HookRunResult has the commands that have run.
type HookRunResult struct {
	Hooks []Hook `json:"hooks"`
}

// A MasterHook is an instance or sync group of an owner whose commands for MASTER have not succeeded.
type MasterHook struct {
	Name string `json:"name"`
	// Group is its ownership group.
	Group string `json:"group,omitempty"`
	// Hook is the keyword of the command.
	Hook string `json:"hook"`
	// Phase is "starting", "waiting", "running", "endless", "retrying" or "failed".
	Phase HookPhase `json:"phase"`
	// Disks are the mount points that the command waits for another node to release.
	Disks []string `json:"disks,omitempty"`
	// Result and Output describe a failure.
	Result string `json:"result,omitempty"`
	Output string `json:"output,omitempty"`
}

// A HookPhase says how far the commands of a takeover have come.
type HookPhase string

const (
	// HookStarting covers the first moments, which are no cause for an alarm.
	HookStarting HookPhase = "starting"
	// HookWaiting is a command that waits for earlier hooks, of this node or of the previous owner.
	HookWaiting HookPhase = "waiting"
	HookRunning HookPhase = "running"
	// HookEndless is a command that has run for so long that it may be the service itself.
	HookEndless  HookPhase = "endless"
	HookRetrying HookPhase = "retrying"
	HookFailed   HookPhase = "failed"
)
