package policy

import "time"

// InContact reports whether a member counts as connected, given the time since its last answer.
// The window is at least a second, so that a short heartbeat timeout does not make members flap.
func InContact(ago, heartbeat time.Duration) bool { return ago < max(heartbeat, time.Second) }
