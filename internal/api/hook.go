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
}
