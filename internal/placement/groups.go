package placement

import (
	"cmp"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// GroupOf returns the ownership group that a file assigns to an instance. The result is the default
// group if the file lacks the instance, or has an unrelated sync group of the same name.
func GroupOf(c *config.Config, in *config.Instance) string {
	if c.Raft.Ownership != config.Separate {
		return state.DefaultGroup
	}
	return separately(c, in)
}

func separately(c *config.Config, in *config.Instance) string {
	if _, shares := c.SharesName(in); shares {
		return state.DefaultGroup
	}
	return in.OwnershipGroup()
}

// InstancesIn is like InstancesOf for a cluster that already has instances. If the file does not
// set ownership, the instances stay in their current groups.
func InstancesIn(c *config.Config, have []state.Instance) []state.Instance {
	out := InstancesOf(c)
	if c.Raft.OwnershipPos != (config.Pos{}) {
		return out
	}
	cluster, members, file, separate := byName(have), membersOf(have), c.InstancesByName(), Separate(have)
	for i, in := range out {
		if h, ok := cluster[in.Name]; ok {
			out[i].Group = groupName(h)
		} else if separate && (file[in.Name].SyncGroup != "" || len(members[in.Name]) == 0) {
			// A new ungrouped instance must not join a group that another file created for other
			// instances.
			out[i].Group = separately(c, file[in.Name])
		}
	}
	return out
}

// GroupOfNew returns the group for an address that a command adds to the named instance. That is
// the instance's group, or a new group if ownership is separate. A new instance must not have the
// name of an existing group, because it would then move with that group unasked.
func GroupOfNew(c *config.Config, have []state.Instance, name string) (string, error) {
	if i := indexInstance(have, name); i >= 0 {
		return groupName(have[i]), nil
	}
	if !Separate(have) && c.Raft.Ownership != config.Separate {
		return state.DefaultGroup, nil
	}
	if name == state.DefaultGroup {
		return name, nil
	}
	for _, in := range have {
		if groupName(in) == name {
			return "", state.Refuse(state.CodeAlreadyExists, "choose another name, or add the address to an instance of that group",
				"instance %s: an ownership group of that name already exists, with instance %s", name, in.Name)
		}
	}
	return name, nil
}

// Separate tells whether any instance is in a group beside the default one.
func Separate(instances []state.Instance) bool {
	return slices.ContainsFunc(instances, func(in state.Instance) bool { return groupName(in) != state.DefaultGroup })
}

// RefuseMerged refuses a file whose instances would join the group of an instance that a command
// created and that the file does not name.
func RefuseMerged(have, want []state.Instance) error {
	cluster, before, after := byName(have), membersOf(have), membersOf(want)
	for _, w := range want {
		_, known := cluster[w.Name]
		if w.FromFile || !known || groupName(w) == state.DefaultGroup || len(before[groupName(w)]) > 1 {
			continue
		}
		for _, other := range after[groupName(w)] {
			if other != w.Name {
				return state.Refuse(state.CodeAlreadyExists, "give the vrrp_sync_group another name",
					"instance %s would join ownership group %s, which is reserved for instance %s alone: raftvip vip add created it", other, groupName(w), w.Name)
			}
		}
	}
	return nil
}

// membersOf returns the names of the instances, by group.
func membersOf(instances []state.Instance) map[string][]string {
	members := make(map[string][]string)
	for _, in := range instances {
		members[groupName(in)] = append(members[groupName(in)], in.Name)
	}
	return members
}

func byName(instances []state.Instance) map[string]state.Instance {
	out := make(map[string]state.Instance, len(instances))
	for _, in := range instances {
		out[in.Name] = in
	}
	return out
}

// groupName is the group of an instance; none is the default one.
func groupName(in state.Instance) string { return cmp.Or(in.Group, state.DefaultGroup) }

func indexInstance(list []state.Instance, name string) int {
	return slices.IndexFunc(list, func(in state.Instance) bool { return in.Name == name })
}

// A Group is an ownership group and its instances.
type Group struct {
	Name      string   `json:"name"`
	Instances []string `json:"instances"`
}

// GroupsOf are the groups of a file, in the order of their first instances.
func GroupsOf(c *config.Config) []Group {
	out := []Group{}
	for _, in := range InstancesOf(c) {
		i := slices.IndexFunc(out, func(g Group) bool { return g.Name == in.Group })
		if i < 0 {
			i, out = len(out), append(out, Group{Name: in.Group})
		}
		out[i].Instances = append(out[i].Instances, in.Name)
	}
	return out
}
