package state

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
)

// MaxGroups limits the ownership groups in addition to the default group. Each is a Raft group with
// its own elections. The limit is the tested size, and far exceeds the usual number of nodes.
const MaxGroups = 64

// GroupID matches the ID of any ownership group other than the default group.
var GroupID = regexp.MustCompile(`^g[0-9]{1,20}\.[0-9]{1,4}$`)

// A GroupRecord describes an ownership group other than the default group. The log entry that
// creates the group includes its initial Raft configuration. Every node therefore bootstraps the
// group in the same way, even a node that was down at the time.
type GroupRecord struct {
	// ID identifies the group in logs and on the wire. It is never reused, not even for a group
	// with the same name.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Created is the first version of the state that contains the group.
	Created uint64 `json:"created"`
	// Level is the initial feature level of the group's own log.
	Level int `json:"level"`
	// Voters are the nodes of the group's initial Raft configuration.
	Voters []GroupVoter `json:"voters"`
}

// A GroupVoter is one node of a group's initial Raft configuration.
type GroupVoter struct {
	ID      string `json:"id"`
	Address string `json:"address"` // HOST:PORT
}

// A Holder is the group that may own an address. The address enters no other group's list until
// this group has confirmed that it released the address.
type Holder struct {
	Group string `json:"group"` // ID
	// Leaving is the version of the state from which the group must release the address, or 0 if
	// the group keeps it.
	Leaving uint64 `json:"leaving,omitempty"`
}

// A ListCommand goes into the log of an ownership group. It lists the addresses that the group may
// own at a version of the default group's state. A list that is not newer than the previous one is
// refused. A leader that lags in the default group's log therefore cannot bring back an address
// that the group has released.
type ListCommand struct {
	Version   uint64     `json:"version"`
	Instances []Instance `json:"instances"`
}

// A FreeCommand confirms that a group's log has a list of at least this version, and that the
// group's owner serves no address outside that list.
type FreeCommand struct {
	Group   string `json:"group"` // ID
	Version uint64 `json:"version"`
}

// NewGroup returns the state of an ownership group before the first entry of its log.
func NewGroup(r GroupRecord) *State {
	s := New()
	s.Group, s.Level, s.Format = r.ID, r.Level, formatOf(r.Level)
	return s
}

// groupOf returns the ID of the group of that name, or "".
func (s *State) groupOf(name string) string {
	if name == "" || name == DefaultGroup {
		return DefaultGroup
	}
	for id, g := range s.Groups {
		if g.Name == name {
			return id
		}
	}
	return ""
}

// GroupName returns the name of the group with this ID, or "" if the group is unknown.
func (s *State) GroupName(id string) string {
	if id == DefaultGroup {
		return id
	}
	return s.Groups[id].Name
}

// GroupByName returns the ID of the ownership group with this name.
func (s *State) GroupByName(name string) (id string, ok bool) {
	id = s.groupOf(name)
	return id, id != ""
}

// GroupIDs returns the IDs of all groups: the default group, then the others sorted by name.
func (s *State) GroupIDs() []string {
	ids := slices.SortedFunc(maps.Keys(s.Groups), func(a, b string) int {
		return cmp.Or(cmp.Compare(s.Groups[a].Name, s.Groups[b].Name), cmp.Compare(a, b))
	})
	return append([]string{DefaultGroup}, ids...)
}

// wantedBy maps the Key of each address to the ID of its configured group.
func (s *State) wantedBy(instances []Instance) map[netip.Addr]string {
	out := make(map[netip.Addr]string)
	for _, in := range instances {
		id := s.groupOf(in.Group)
		for _, a := range in.Addresses {
			out[s.Key(in, a)] = id
		}
	}
	return out
}

// ListOf returns the instances that a group may own, without the addresses that another group still
// holds. If the default group is the only group, the result shares memory with s.
func (s *State) ListOf(id string) []Instance {
	if len(s.Groups) == 0 && len(s.Holders) == 0 {
		if id == DefaultGroup {
			return s.Instances
		}
		return nil
	}
	var out []Instance
	name := s.GroupName(id)
	for _, in := range s.Instances {
		if cmp.Or(in.Group, DefaultGroup) != name {
			continue
		}
		in.Addresses = slices.DeleteFunc(slices.Clone(in.Addresses), func(a Address) bool {
			h, ok := s.Holders[s.Key(in, a)]
			return ok && h.Group != id
		})
		out = append(out, in)
	}
	return out
}

// ComesFrom returns the ID of a group that still holds addresses configured for group id, or "".
func (s *State) ComesFrom(id string) string {
	name := s.GroupName(id)
	for _, in := range s.Instances {
		if cmp.Or(in.Group, DefaultGroup) != name {
			continue
		}
		for _, a := range in.Addresses {
			if h, ok := s.Holders[s.Key(in, a)]; ok && h.Group != id {
				return h.Group
			}
		}
	}
	return ""
}

// Leaves returns the lowest list version with which a group can complete the release of its leaving
// addresses, or 0 if no address is leaving.
func (s *State) Leaves(id string) (version uint64) {
	for _, h := range s.Holders {
		if h.Group == id {
			version = max(version, h.Leaving)
		}
	}
	return version
}

// ListDue reports whether an ownership group needs a new list in its log. has is the group's own
// state, and s is the state of the default group.
func (s *State) ListDue(has *State) bool {
	switch {
	case s.Version <= has.ListVersion: // this node lags in the default group's log
		return false
	case has.ListVersion == 0, has.ListVersion < s.Leaves(has.Group):
		return true
	}
	list := s.ListOf(has.Group)
	return len(list) != len(has.Instances) || len(list) > 0 && !reflect.DeepEqual(list, has.Instances)
}

// DoneUpTo returns the version of the default group's state for which a group can confirm the
// release of its leaving addresses, or 0. The addresses must first be removed from the leader's
// kernel. list is the version of the list in the group's log. The result never exceeds s.Version,
// because addresses that a newer list removes have not been checked in the kernel.
func (s *State) DoneUpTo(id string, list uint64) uint64 {
	version, leaves := min(list, s.Version), s.Leaves(id)
	if leaves == 0 || version < leaves {
		return 0
	}
	return version
}

// LeavingAddresses returns the sorted Keys of the addresses that a group must release.
func (s *State) LeavingAddresses(id string) []netip.Addr {
	var out []netip.Addr
	for ip, h := range s.Holders {
		if h.Group == id && h.Leaving != 0 {
			out = append(out, ip)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// groupsLevel is the first feature level with several groups. Below it, the default group owns
// every instance, whichever group the instance names.
const groupsLevel = 3

// regroup updates the groups and the address holders after a change of the instances. before is the
// old list of instances, and voters are the initial voters of any new group.
func (s *State) regroup(before []Instance, index uint64, voters []string) error {
	if s.FeatureLevel() < groupsLevel {
		return nil
	}
	was := s.wantedBy(before)
	if err := s.makeGroups(index, voters); err != nil {
		return err
	}
	want := s.wantedBy(s.Instances)
	s.keyHolders(was, want)
	for ip, id := range was {
		if id == "" {
			id = DefaultGroup // the group was named before groups were supported
		}
		h, known := s.Holders[ip]
		if !known {
			h = Holder{Group: id}
		}
		switch now := want[ip]; {
		case now == h.Group:
			h.Leaving = 0
		case h.Leaving == 0:
			h.Leaving = index
		}
		s.hold(ip, h)
	}
	for _, ip := range slices.SortedFunc(maps.Keys(want), netip.Addr.Compare) {
		h, known := s.Holders[ip]
		switch _, had := was[ip]; {
		case had: // handled by the previous loop
		case !known:
			s.hold(ip, s.holderOf(ip, want[ip]))
		case h.Group == want[ip]:
			s.hold(ip, Holder{Group: h.Group})
		}
	}
	s.dropGroups()
	if len(s.Holders) > 2*MaxAddresses {
		return Refuse(CodeNotReady, `see "raftvip status" for the groups without an owner`, "%d virtual addresses were removed from their groups but have not been released yet", len(s.Holders))
	}
	return nil
}

// hold records which group may own an address. The default group needs no entry.
func (s *State) hold(ip netip.Addr, h Holder) {
	if h == (Holder{Group: DefaultGroup}) {
		delete(s.Holders, ip)
		return
	}
	if s.Holders == nil {
		s.Holders = make(map[netip.Addr]Holder)
	}
	s.Holders[ip] = h
}

// makeGroups creates the missing groups that instances name.
func (s *State) makeGroups(index uint64, voters []string) error {
	made := 0
	for _, in := range s.Instances {
		if s.groupOf(in.Group) != "" {
			continue
		}
		if len(s.Groups) >= MaxGroups {
			return Refuse(CodeTooMany, "put instances into one vrrp_sync_group each, or use ownership together",
				"instance %s would need ownership group number %d, but at most %d are allowed, because each is a separate Raft group", in.Name, len(s.Groups)+1, MaxGroups)
		}
		made++
		g := GroupRecord{ID: fmt.Sprintf("g%d.%d", index, made), Name: in.Group, Created: index, Level: s.FeatureLevel()}
		for _, n := range s.SortedNodes() {
			if len(voters) == 0 || slices.Contains(voters, n.ID) {
				g.Voters = append(g.Voters, GroupVoter{ID: n.ID, Address: n.Address})
			}
		}
		if len(g.Voters) == 0 {
			return Refuse(CodeNotReady, "", "ownership group %s: none of its initial voters is a member", in.Group)
		}
		g.Voters = s.withThirdVoter(g.Voters, voters)
		if s.Groups == nil {
			s.Groups = make(map[string]GroupRecord)
		}
		s.Groups[g.ID] = g
	}
	return nil
}

// dropGroups deletes the groups that no instance names and that hold no address.
func (s *State) dropGroups() {
	keep := make(map[string]bool)
	for _, in := range s.Instances {
		keep[s.groupOf(in.Group)] = true
	}
	for _, h := range s.Holders {
		keep[h.Group] = true
	}
	maps.DeleteFunc(s.Groups, func(id string, _ GroupRecord) bool { return !keep[id] })
}

// free assigns the addresses that a group has released to their configured groups.
func (s *State) free(f FreeCommand) error {
	if f.Group != DefaultGroup {
		if _, ok := s.Groups[f.Group]; !ok {
			return Refuse(CodeNotFound, "", "no ownership group %s", printable(f.Group, 80))
		}
	}
	var freed []netip.Addr
	for ip, h := range s.Holders {
		if h.Group == f.Group && h.Leaving != 0 && h.Leaving <= f.Version {
			freed = append(freed, ip)
			delete(s.Holders, ip)
		}
	}
	slices.SortFunc(freed, netip.Addr.Compare)
	want := s.wantedBy(s.Instances)
	for _, ip := range freed {
		if id := want[ip]; id != "" {
			s.hold(ip, s.holderOf(ip, id))
		}
	}
	if len(freed) == 0 {
		return Refuse(CodeBadRequest, "", "group %s has no addresses to release at version %d", f.Group, f.Version)
	}
	s.dropGroups()
	return nil
}

// list replaces the list of an ownership group.
func (s *State) list(l ListCommand) error {
	if l.Version <= s.ListVersion {
		return Refuse(CodeOlder, "", "the group has a list of version %d, and version %d is not newer", s.ListVersion, l.Version)
	}
	if err := checkInstances(l.Instances); err != nil {
		return err
	}
	s.Instances, s.ListVersion = slices.Clone(l.Instances), l.Version
	return nil
}

// inGroup reports whether a command may go into the log of an ownership group. All other commands
// belong in the log of the default group.
func (c Command) inGroup() bool {
	return c.List != nil || c.Move != nil || c.Note != nil || c.Raise != nil
}

// HoldingGroup returns the name of the group that may own an address now. to is the group that the
// address is assigned to.
func (s *State) HoldingGroup(key netip.Addr, to string) string {
	h, ok := s.Holders[key]
	if !ok || h.Leaving == 0 {
		return to
	}
	return cmp.Or(s.GroupName(h.Group), to)
}
