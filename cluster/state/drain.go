package state

import "slices"

// A GroupDrain stops a node from owning one group. It uses names rather than IDs, so it survives
// join --replace and a recovery. It is deleted with the node or the group.
type GroupDrain struct {
	Node  string `json:"node"`
	Group string `json:"group"`
}

// Drained reports whether an operator has drained a node in the group with this ID.
func (s *State) Drained(n NodeRecord, group string) bool {
	return n.Drained || slices.Contains(s.GroupDrains, GroupDrain{n.Name, s.GroupName(group)})
}

// DrainedIn returns the names of the groups in which a node is drained individually.
func (s *State) DrainedIn(n NodeRecord) (groups []string) {
	for _, d := range s.GroupDrains {
		if d.Node == n.Name {
			groups = append(groups, d.Group)
		}
	}
	return groups
}

func (s *State) drain(c DrainCommand) error {
	n, ok := s.Nodes[c.NodeID]
	switch {
	case !ok:
		return Refuse(CodeNotFound, `see "raftvip node list"`, "no node %s", c.NodeID)
	case c.Group == "":
		n.Drained = c.Drained
		s.Nodes[c.NodeID] = n
	case !s.hasGroupNamed(c.Group):
		return Refuse(CodeNotFound, `see "raftvip status"`, "no group %.80q", c.Group)
	case n.Drained:
		return Refuse(CodeBadRequest, "first: raftvip undrain "+n.Name, "%s is drained in all groups", n.Name)
	}
	s.GroupDrains = slices.DeleteFunc(s.GroupDrains, func(d GroupDrain) bool {
		return d.Node == n.Name && (c.Group == "" || c.Group == d.Group)
	})
	if c.Drained && c.Group != "" {
		s.GroupDrains = append(s.GroupDrains, GroupDrain{n.Name, c.Group})
	}
	return nil
}

func (s *State) hasGroupNamed(name string) bool {
	for _, g := range s.Groups {
		if g.Name == name {
			return true
		}
	}
	return name == DefaultGroup
}

// pruneDrains deletes the drains of nodes and groups that no longer exist.
func (s *State) pruneDrains() {
	s.GroupDrains = slices.DeleteFunc(s.GroupDrains, func(d GroupDrain) bool {
		_, member := s.NodeByName(d.Node)
		return !member || !s.hasGroupNamed(d.Group)
	})
}
