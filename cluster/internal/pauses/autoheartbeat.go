package pauses

import (
	"encoding/json"
	"errors"
	"time"
)

const (
	// MinTimeout is where "heartbeat_timeout auto" starts. It doubles in autoSteps steps up to
	// MaxTimeout, at which a failover is about as slow as keepalived's.
	MinTimeout = 300 * time.Millisecond
	MaxTimeout = MinTimeout << autoSteps
	autoSteps  = 3
	// pauseMemory is how long a pause counts. It spans a weekly backup.
	pauseMemory = 8 * 24 * time.Hour
	// maxID limits the ID of a node.
	maxID = 128
)

// A Pause is a time in which a member's heartbeats or replies were overdue, because its process or
// its machine stood still.
type Pause struct {
	Node   string        `json:"node"` // node ID
	Length time.Duration `json:"length"`
	// End is by the wall clock of the node that measured the pause.
	End time.Time `json:"end"`
}

func (p Pause) countsAt(now time.Time) bool { return p.Length > 0 && now.Sub(p.End) < pauseMemory }

// An AutoHeartbeat is one node's part in "heartbeat_timeout auto". The timeout in force is at least
// the highest Floor of all members.
type AutoHeartbeat struct {
	// Limit is the longest timeout that the node's file allows, or 0 if the node has no opinion.
	Limit time.Duration `json:"limit,omitempty"`
	// Floor is the timeout that the pauses need, or 0. Cause is the last pause that needed it.
	Floor time.Duration `json:"floor,omitempty"`
	Cause Pause         `json:"cause,omitzero"`
	// Falls is when Floor falls by one step, unless another pause needs it first.
	Falls time.Time `json:"falls,omitzero"`
	// Recent has, for each step above the first, the last pause that needed at least that step.
	Recent [autoSteps]Pause `json:"recent,omitzero"`
	// Longest is the longest pause that still counts.
	Longest Pause `json:"longest,omitzero"`
	// Resets is the state.Settings.PauseResets under which the pauses were recorded.
	Resets int `json:"resets,omitempty"`
}

// paused returns the state after a pause. elsewhere are the Recent pauses of other nodes, by this
// node's clock: a paused machine may not see its own pause, and the owner changes with each one.
func (a AutoHeartbeat) paused(p Pause, elsewhere [][autoSteps]Pause) AutoHeartbeat {
	if p.Length <= MinTimeout/2 || p.Length > MaxTimeout { // harmless, or the failover was right
		return a
	}
	if p.Length >= a.Longest.Length {
		a.Longest = p
	}
	all := append(elsewhere, a.Recent)
	for i := range autoSteps {
		step := MinTimeout << (i + 1)
		if 2*p.Length <= step/2 {
			break // the step below is enough
		}
		repeated := step <= a.Floor
		for _, recent := range all {
			// Pauses that overlap are one event, such as a pause of this machine.
			repeated = repeated || recent[i].countsAt(p.End) && recent[i].End.Before(p.End.Add(-p.Length))
		}
		if a.Recent[i] = p; repeated && step >= a.Floor {
			a.Floor, a.Cause, a.Falls = step, p, p.End.Add(pauseMemory)
		}
	}
	return a
}

// at returns the state at a later time. limit is the lowest Limit of all members. The floor falls
// only if all of them respond, because a change of the timeout cannot end while one is down.
func (a AutoHeartbeat) at(now time.Time, limit time.Duration, allRespond bool) AutoHeartbeat {
	if a.Falls.Sub(now) > pauseMemory { // the clock was set back
		a.Falls = now.Add(pauseMemory)
	}
	if a.Floor > 0 && now.After(a.Falls) && allRespond {
		a.Floor, a.Falls = a.Floor/2, now.Add(pauseMemory)
	}
	for a.Floor > max(limit, MinTimeout) {
		a.Floor /= 2
	}
	if a.Floor <= MinTimeout {
		a.Floor, a.Cause, a.Falls = 0, Pause{}, time.Time{}
	}
	if !a.Longest.countsAt(now) {
		a.Longest = Pause{}
	}
	for i, p := range a.Recent {
		if !p.countsAt(now) || limit <= MinTimeout {
			a.Recent[i] = Pause{}
		} else if p.Length > a.Longest.Length {
			a.Longest = p
		}
	}
	return a
}

// Check validates a value from the network or the disk.
func (a AutoHeartbeat) Check() error {
	for _, p := range append(a.Recent[:], a.Cause, a.Longest) {
		if len(p.Node) > maxID || p.Length < 0 || p.Length > MaxTimeout {
			return errors.New("a pause is out of range")
		}
	}
	if a.Floor < 0 || a.Floor > MaxTimeout || a.Limit < 0 {
		return errors.New("the automatic heartbeat timeout is out of range")
	}
	_, err := json.Marshal(a) // Go can parse times that it cannot encode
	return err
}
