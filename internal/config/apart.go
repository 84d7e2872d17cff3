package config

import (
	"slices"
	"strings"
)

// An Apart is two instances that keepalived may put on different nodes.
type Apart struct {
	First, Second *Instance
	// ByChecks means that each has a check that the other lacks, as the addresses of a database's writer
	// and reader do. No node may be able to serve both. Otherwise they differ in state or priority.
	ByChecks bool
}

// Apart finds instances that seem to need "ownership separate", going by this file alone.
func (c *Config) Apart() (found Apart, ok bool) {
	// leads has the first instance of each would-be group, and checks the checks of all its instances.
	var leads []*Instance
	checks := make(map[string][]condition)
	for _, in := range c.Instances {
		if !in.Shared() {
			continue
		}
		group := in.OwnershipGroup()
		if _, seen := checks[group]; !seen {
			leads = append(leads, in)
		}
		checks[group] = append(checks[group], in.conditions()...)
		if !ok && group != leads[0].OwnershipGroup() && len(preferenceDifferences(leads[0], in)) > 0 {
			found, ok = Apart{First: leads[0], Second: in}, true
		}
	}
	leads = slices.DeleteFunc(leads, func(in *Instance) bool { return len(checks[in.OwnershipGroup()]) == 0 })
	for i, second := range leads {
		for _, first := range leads[:i] {
			if a, b := checks[first.OwnershipGroup()], checks[second.OwnershipGroup()]; asksMore(a, b) && asksMore(b, a) {
				return Apart{First: first, Second: second, ByChecks: true}, true
			}
		}
	}
	return found, ok
}

// A condition is a result of a check that an instance wants on its owner.
type condition struct {
	block    trackBlock
	name     string
	reversed bool
}

// conditions omits interfaces, which are meant to be up on all nodes.
func (in *Instance) conditions() (all []condition) {
	for _, r := range in.TrackScripts {
		all = append(all, condition{trackScript, r.Name, r.Reverse})
	}
	for _, r := range in.TrackProcesses {
		all = append(all, condition{trackProcess, r.Name, r.Reverse})
	}
	for _, r := range in.TrackFiles {
		all = append(all, condition{trackFile, r.Name, r.Reverse != (r.Weight > 0)}) // a positive weight wants a number other than 0
	}
	return all
}

func asksMore(a, than []condition) bool {
	return slices.ContainsFunc(a, func(c condition) bool { return !slices.Contains(than, c) })
}

func preferenceDifferences(a, b *Instance) (keywords []string) {
	if (a.InitialState == "MASTER") != (b.InitialState == "MASTER") {
		keywords = append(keywords, "state")
	}
	if a.Priority != b.Priority {
		keywords = append(keywords, "priority")
	}
	return keywords
}

// warnApart warns once if the instances seem intended for different nodes.
func (l *loader) warnApart() {
	const advice = "in the raft block, write ownership separate to give each its own owner, or ownership together to silence this warning"
	switch a, ok := l.cfg.Apart(); {
	case a.ByChecks:
		l.warnf(a.Second.Pos, "vrrp_instance %s: other checks than %s, but all instances move together, also if no node passes the checks of both; %s",
			shorten(a.Second.Name), shorten(a.First.Name), advice)
	case ok:
		l.warnf(a.Second.Pos, "vrrp_instance %s: another %s than %s, but all instances move together; %s",
			shorten(a.Second.Name), strings.Join(preferenceDifferences(a.First, a.Second), " and "), shorten(a.First.Name), advice)
	}
}
