package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Format is the newest format of the replicated state that this program reads. The program writes
// the format that all members of the cluster can read.
const Format = 3

// maxMoves limits the length of the ownership history.
const maxMoves = 500

// A State is one version of the replicated state. A State is immutable once it has been published.
type State struct {
	Format    int    `json:"format"`
	ClusterID string `json:"cluster_id"`
	// Level is the feature level that all members support; 0 means the first level.
	Level int `json:"level,omitempty"`
	// Version is the log index of the last change.
	Version uint64 `json:"version"`
	// Heartbeat is the failure detection time.
	Heartbeat HeartbeatSetting `json:"heartbeat"`
	// Nodes are the members and the joining nodes, by node ID.
	Nodes map[string]NodeRecord `json:"nodes"`
	// Removed are the nodes that may not rejoin with their old identity.
	Removed   map[string]RemovedNode `json:"removed,omitempty"`
	Instances []Instance             `json:"instances"`
	Tokens    map[string]TokenRecord `json:"tokens,omitempty"`
	// Moves is the ownership history, oldest first.
	Moves []Move `json:"moves,omitempty"`
	// Groups are the ownership groups other than the default group, by ID. Holders maps an address
	// to the group that may own it. The default group holds every address without an entry.
	Groups  map[string]GroupRecord `json:"groups,omitempty"`
	Holders map[netip.Addr]Holder  `json:"holders,omitempty"`
	// Group is the ID of the ownership group that this state belongs to, or "" for the default
	// group. ListVersion is the version of the default group's state from which Instances was
	// copied, or 0 before the first list.
	Group       string `json:"group,omitempty"`
	ListVersion uint64 `json:"list_version,omitempty"`
	// Epoch is the cluster's recovery generation. Lost are the nodes that were left out of a
	// recovery.
	Epoch identity.Recovery `json:"epoch,omitzero"`
	Lost  []LostNode        `json:"lost,omitempty"`
	// Secret says which cluster secret is in use.
	Secret SecretRecord `json:"secret,omitzero"`
	// GroupDrains are the drains that apply to a single group.
	GroupDrains []GroupDrain `json:"group_drains,omitempty"`
	// Tiebreak is the setting for two voters, and Pair the third voter that follows from it.
	Tiebreak Tiebreak `json:"tiebreak,omitzero"`
	Pair     Pair     `json:"pair,omitzero"`
	// Services are the systemd services that a node tracks for each group for which its file names
	// none. They are sorted.
	Services []string `json:"services,omitempty"`
	// Settings are what commands have set for all nodes.
	Settings Settings `json:"settings,omitzero"`
}

// A HeartbeatSetting is the failure detection time, including a change in progress. Until every
// voter is known to have the new value, voters promise the longer of the two values and the leader
// relies on the shorter.
type HeartbeatSetting struct {
	// Configured is the operator's setting. Current is longer if some node's guard needs more time.
	Configured time.Duration `json:"configured"`
	Current    time.Duration `json:"current"`
	Previous   time.Duration `json:"previous"`
}

// Promise returns how long a voter refuses to vote after it has heard from its leader.
func (h HeartbeatSetting) Promise() time.Duration { return max(h.Current, h.Previous) }

// Counted returns the length of the promise on which a leader may rely.
func (h HeartbeatSetting) Counted() time.Duration { return min(h.Current, h.Previous) }

// A NodeRecord is one node of the cluster.
type NodeRecord struct {
	// ID is the node's identity. It belongs to one data directory and is never reused.
	ID string `json:"id"`
	// Name is the operator's name for the node. It is unique in the cluster.
	Name string `json:"name"`
	// Address is HOST:PORT where other nodes reach it.
	Address string `json:"address"`
	// Witness is set for a node that votes but never owns an address.
	Witness bool `json:"witness,omitempty"`
	// Generation counts the moves of the identity to another machine; see identity.Incarnation.
	Generation uint64 `json:"claim,omitempty"`
	// Drained is set if an operator has stopped the node from owning addresses.
	Drained bool      `json:"drained,omitempty"`
	Joined  time.Time `json:"joined"`
}

// A RemovedNode is a former member.
type RemovedNode struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
}

// An Instance is the cluster-wide part of a vrrp_instance.
type Instance struct {
	Name string `json:"name"`
	// Group is the ownership group.
	Group string `json:"group"`
	// FromFile is set if the instance came from a configuration file, so that a reload may remove
	// it.
	FromFile        bool `json:"from_file,omitempty"`
	VirtualRouterID int  `json:"virtual_router_id,omitempty"`
	// VRRP is "hybrid" if the owner also runs VRRP and must be the VRRP master to serve, and
	// otherwise "".
	VRRP      string    `json:"vrrp,omitempty"`
	Addresses []Address `json:"addresses"`
	GARP      GARP      `json:"garp"`
	// VMAC is the virtual MAC address for the addresses without Dev, on every owner. If it is "",
	// each owner uses its own MAC address.
	VMAC string `json:"vmac,omitempty"`
}

// An Address is the cluster-wide record of one virtual address. Dev and Label come from the node
// that added the address. Each node's configuration file may override them.
type Address struct {
	Prefix   netip.Prefix `json:"prefix"`
	Excluded bool         `json:"excluded,omitempty"`
	Dev      string       `json:"dev,omitempty"`
	Brd      string       `json:"brd,omitempty"`
	Scope    string       `json:"scope,omitempty"`
	Label    string       `json:"label,omitempty"`
	// Options are its vipaddr.Options, as text.
	Options string `json:"options,omitempty"`
	// VMAC is like Instance.VMAC, but for this address only.
	VMAC string `json:"vmac,omitempty"`
	// Added is set if a command added the address. A reload never removes it, even if its instance
	// came from a file.
	Added bool `json:"added,omitempty"`
}

// GARP is the announcement schedule (keepalived.conf(5), garp_master_*).
type GARP struct {
	MasterDelay         time.Duration `json:"master_delay"`
	MasterRepeat        int           `json:"master_repeat"`
	MasterRefresh       time.Duration `json:"master_refresh"`
	MasterRefreshRepeat int           `json:"master_refresh_repeat"`
	Interval            time.Duration `json:"interval,omitempty"`
	GNAInterval         time.Duration `json:"gna_interval,omitempty"`
	// Extra is an additional refresh period for addresses with a virtual MAC address. ExtraAll
	// applies it to all addresses.
	Extra    time.Duration `json:"extra,omitempty"`
	ExtraAll bool          `json:"extra_all,omitempty"`
}

// A TokenRecord is the cluster's record of a join token.
type TokenRecord struct {
	ID string `json:"id"`
	// Hash is the hash of the token's secret. The secret itself is never stored.
	Hash    string    `json:"hash"`
	Created time.Time `json:"created"`
	Expires time.Time `json:"expires"`
	// Uses is how many more nodes may join with it.
	Uses int `json:"uses"`
}

// A Move is one change of ownership.
type Move struct {
	// Seq counts moves from 1.
	Seq   uint64 `json:"seq"`
	Group string `json:"group"`
	Term  uint64 `json:"term"`
	// From and To are node names; "" means no owner.
	From string    `json:"from"`
	To   string    `json:"to"`
	At   time.Time `json:"at"`
	// Reason explains the move to operators.
	Reason string `json:"reason"`
	// Gap is the new owner's upper bound on the outage that clients saw. It runs from the last
	// instant at which the old owner is known to have served until the new owner's addresses were
	// up. Zero means unknown.
	Gap time.Duration `json:"gap,omitempty"`
	// GapLeast is the lower bound. It differs from Gap because, if only the daemon dies, the old
	// owner's kernel serves until the lease ends.
	GapLeast time.Duration `json:"gap_least,omitempty"`
	// Loss marks a loss of quorum rather than a move. It is recorded when quorum returns, and At is
	// the start of the loss. It says nothing about the current owner.
	Loss bool `json:"loss,omitempty"`
}

// New returns the empty state from which a log starts.
func New() *State {
	return &State{
		Format: formatOf(1),
		Nodes:  map[string]NodeRecord{}, Removed: map[string]RemovedNode{}, Tokens: map[string]TokenRecord{},
	}
}

// clone returns a copy that may be modified, except for Instances and Moves, which are shared. Call
// ownInstances before modifying Instances. Sharing lets readers see from the slice that the
// instances have not changed, and avoids copying the history, which is the largest part.
func (s *State) clone() *State {
	c := *s
	c.Nodes = maps.Clone(s.Nodes)
	c.Removed = maps.Clone(s.Removed)
	c.Tokens = maps.Clone(s.Tokens)
	c.Groups = maps.Clone(s.Groups)
	c.Holders = maps.Clone(s.Holders)
	c.GroupDrains = slices.Clone(s.GroupDrains)
	return &c
}

// ownInstances gives a clone its own copy of the instances.
func (s *State) ownInstances() {
	s.Instances = slices.Clone(s.Instances)
	for i := range s.Instances {
		s.Instances[i].Addresses = slices.Clone(s.Instances[i].Addresses)
	}
}

// Founded reports whether the state has content: a bootstrapped cluster, or a group's first list.
func (s *State) Founded() bool { return s.ClusterID != "" || s.ListVersion > 0 }

// NodeByName finds a member by name or by ID.
func (s *State) NodeByName(name string) (NodeRecord, bool) {
	if n, ok := s.Nodes[name]; ok {
		return n, true
	}
	for _, n := range s.Nodes {
		if n.Name == name {
			return n, true
		}
	}
	return NodeRecord{}, false
}

// SortedNodes returns the members, sorted by name.
func (s *State) SortedNodes() []NodeRecord {
	return slices.SortedFunc(maps.Values(s.Nodes), func(a, b NodeRecord) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
}

// LastMove returns the newest change of ownership of a group.
func (s *State) LastMove(group string) (Move, bool) {
	for i := len(s.Moves) - 1; i >= 0; i-- {
		if m := s.Moves[i]; m.Group == group && !m.Loss {
			return m, true
		}
	}
	return Move{}, false
}

// AddressOf finds a virtual address.
func (s *State) AddressOf(ip netip.Addr) (Instance, Address, bool) {
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			if a.Prefix.Addr() == ip {
				return in, a, true
			}
		}
	}
	return Instance{}, Address{}, false
}

// VirtualAddresses returns the virtual addresses of all instances.
func (s *State) VirtualAddresses() []netip.Addr {
	total := 0
	for _, in := range s.Instances {
		total += len(in.Addresses)
	}
	out := slices.Grow([]netip.Addr(nil), total)
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			out = append(out, a.Prefix.Addr())
		}
	}
	return out
}

// DefaultGroup is the Raft group that holds the replicated state. It also owns every instance that
// names no other group.
const DefaultGroup = "default"

// NodeNames returns the names of the members, sorted.
func (s *State) NodeNames() (names []string) {
	for _, n := range s.SortedNodes() {
		names = append(names, n.Name)
	}
	return names
}
