package api

import "github.com/raftvip/raftvip/cluster/state"

const (
	// PathSet changes the cluster's settings.
	PathSet = PathLeader + "set"
	// PathSettings returns what commands have set.
	PathSettings = "/v1/settings"
)

// A SetRequest changes the settings for which it has a value.
type SetRequest struct {
	Set state.SetCommand `json:"set"`
	// Force accepts a node that has not joined, a URL that passes on no node, and a port that is in use.
	Force bool `json:"force,omitempty"`
}

// A SetResult has the settings that a SetRequest named, as they are now.
type SetResult struct {
	Settings []Setting `json:"settings"`
	Changed  bool      `json:"changed"`
	Warnings []string  `json:"warnings,omitempty"`
}

// Settings is the cluster's configuration as it applies to one node.
type Settings struct {
	Settings  []Setting `json:"settings"`
	Addresses []Setting `json:"addresses,omitempty"`
	Services  []Setting `json:"services,omitempty"`
}

// A Setting is a value with its origin.
type Setting struct {
	// Name is a flag of "raftvip set", or "vip" or "service". Value is "" if the setting is not set.
	Name  string `json:"name"`
	Value string `json:"value"`
	// Source is "default", a command, or a place in a file.
	Source string `json:"source"`
	// Notes explain the effect, and name the lines of the node's file that win over the value.
	Notes []string `json:"notes,omitempty"`
}
