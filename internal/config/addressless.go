package config

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
)

// An instance needs no address: its hooks can direct the clients to the master.

// HasWork reports whether it matters which node owns these instances. The default instance only has the addresses
// that commands have added.
func HasWork(instances []state.Instance) bool {
	return slices.ContainsFunc(instances, func(in state.Instance) bool { return len(in.Addresses) > 0 || in.Name != DefaultInstance })
}

// Addressless returns the names of the instances whose ownership groups have no address at all.
func Addressless(instances []state.Instance) (names []string) {
	hasAddress := make(map[string]bool)
	for _, in := range instances {
		if len(in.Addresses) > 0 {
			hasAddress[cmp.Or(in.Group, state.DefaultGroup)] = true
		}
	}
	for _, in := range instances {
		if !hasAddress[cmp.Or(in.Group, state.DefaultGroup)] && in.Name != DefaultInstance {
			names = append(names, in.Name)
		}
	}
	return names
}
