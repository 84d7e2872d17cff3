package state

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// A Command is one change of the replicated state. Exactly one operation is set, in addition to At.
// All times come from the proposer, so that every node computes the same state.
type Command struct {
	At time.Time `json:"at"`
	// Level is the feature level that a program needs to apply the entry; EncodeCommand sets it. See
	// FeatureLevel for how to add a field.
	Level int `json:"level,omitempty"`

	Found      *BootstrapCommand `json:"found,omitempty"`
	Join       *JoinCommand      `json:"join,omitempty"`
	PutNode    *NodeRecord       `json:"put_node,omitempty"`
	RemoveNode *string           `json:"remove_node,omitempty"` // node ID
	Drain      *DrainCommand     `json:"drain,omitempty"`
	Configure  *Configuration    `json:"configure,omitempty"`
	AddVIP     *VIPCommand       `json:"add_vip,omitempty"`
	DelVIP     *netip.Addr       `json:"del_vip,omitempty"`
	Heartbeat  *time.Duration    `json:"heartbeat,omitempty"`
	Settle     *struct{}         `json:"settle,omitempty"`
	PutToken   *TokenRecord      `json:"put_token,omitempty"`
	DropToken  *string           `json:"drop_token,omitempty"` // token ID
	Move       *Move             `json:"move,omitempty"`
	Note       *NoteCommand      `json:"note,omitempty"`
	Raise      *RaiseCommand     `json:"raise,omitempty"`
	List       *ListCommand      `json:"list,omitempty"`
	Free       *FreeCommand      `json:"free,omitempty"`
	Rotate     *RotateCommand    `json:"rotate,omitempty"`
	Retire     *string           `json:"retire,omitempty"` // fingerprint of the secret that stays
	ForgetLost *struct{}         `json:"forget_lost,omitempty"`
	Tiebreak   *Tiebreak         `json:"tiebreak,omitempty"`
	Pair       *PairCommand      `json:"pair,omitempty"`
	Track      *TrackCommand     `json:"track,omitempty"`
	Set        *SetCommand       `json:"set,omitempty"`

	// Voters are the node IDs of the initial voters of any group that the command creates.
	Voters []string `json:"voters,omitempty"`
}

// A BootstrapCommand bootstraps a cluster with its initial state.
type BootstrapCommand struct {
	ClusterID string        `json:"cluster_id"`
	Node      NodeRecord    `json:"node"`
	Heartbeat time.Duration `json:"heartbeat"`
	Instances []Instance    `json:"instances"`
	Tokens    []TokenRecord `json:"tokens,omitempty"`
	// Level is the feature level of the first node; 0 means the first level.
	Level int `json:"level,omitempty"`
	// Tiebreak is the initial setting for two voters.
	Tiebreak Tiebreak `json:"tiebreak,omitzero"`
	// Services are the initial State.Services.
	Services []string `json:"services,omitempty"`
	// Settings are the initial State.Settings.
	Settings Settings `json:"settings,omitzero"`
}

// A JoinCommand admits a node.
type JoinCommand struct {
	Node NodeRecord `json:"node"`
	// TokenID identifies the joining node's token. A node that has proved knowledge of the cluster
	// secret needs no token.
	TokenID string `json:"token_id,omitempty"`
	Trusted bool   `json:"trusted,omitempty"`
	// Level is the feature level that the joining node supports; 0 means the first level.
	Level int `json:"level,omitempty"`
	// Replace is the ID of the lost member that the joining node replaces, or "". Removing the
	// member and using the token are one atomic change.
	Replace string `json:"replace,omitempty"`
}

// A DrainCommand sets or clears a node's drain flag.
type DrainCommand struct {
	NodeID  string `json:"node_id"`
	Drained bool   `json:"drained"`
	// Group limits the command to the group with this name. A command without a group also clears
	// the node's drains in single groups.
	Group string `json:"group,omitempty"`
}

// A Configuration is the cluster-wide part of a node's configuration file.
type Configuration struct {
	Heartbeat time.Duration `json:"heartbeat,omitempty"` // 0: leave as it is
	Instances []Instance    `json:"instances"`
}

// A VIPCommand adds one address to an instance, and creates the instance if necessary.
type VIPCommand struct {
	Instance string  `json:"instance"`
	Group    string  `json:"group"`
	Address  Address `json:"address"`
	GARP     GARP    `json:"garp"`
}

// A NoteCommand adds a remark to a group's latest move to the given node.
type NoteCommand struct {
	Group string `json:"group"`
	To    string `json:"to"` // node name
	Note  string `json:"note"`
}

// Apply returns the state after the command, or nil and a refusal. It does not change s, and gives
// the same result on every node.
func (s *State) Apply(c Command, index uint64) (*State, error) {
	n := s.clone()
	n.Version = index
	if s.Group != "" && !c.inGroup() || s.Group == "" && c.List != nil {
		return nil, Refuse(CodeBadRequest, "", "the command is for the log of another group")
	}
	if s.Group != "" {
		c = Command{Level: c.Level, At: c.At, Move: c.Move, Note: c.Note, Raise: c.Raise, List: c.List}
	}
	// A group's first list may need a higher level than the group was created with.
	if !s.Founded() && c.Found == nil && c.List == nil && (s.Group == "" || c.Raise == nil) {
		return nil, Refuse(CodeNotReady, "", "the cluster has not been bootstrapped yet")
	}
	var err error
	switch {
	case c.Found != nil:
		err = n.found(*c.Found, c.At)
	case s.Secret.Rotating && (c.Join != nil || c.PutToken != nil):
		err = s.refuseRotating() // a joining node would get only one of the two secrets
	case c.Join != nil:
		err = n.join(*c.Join, c.At)
	case c.PutNode != nil:
		put := *c.PutNode
		if old, ok := s.Nodes[put.ID]; ok && s.FeatureLevel() >= 2 {
			put.Drained = old.Drained // it may have changed since the proposer read it
		}
		err = n.putNode(put)
	case c.RemoveNode != nil:
		err = n.removeNode(*c.RemoveNode, c.At)
	case c.Drain != nil:
		err = n.drain(*c.Drain)
	case c.Configure != nil:
		err = n.configure(*c.Configure)
	case c.AddVIP != nil:
		err = n.addVIP(*c.AddVIP)
	case c.DelVIP != nil:
		err = n.delVIP(*c.DelVIP)
	case c.Heartbeat != nil:
		err = n.setHeartbeat(*c.Heartbeat)
	case c.Settle != nil:
		n.Heartbeat.Previous = n.Heartbeat.Current
	case c.PutToken != nil:
		n.dropExpired(c.At)
		if n.bounded() {
			err = n.checkToken(*c.PutToken)
		}
		if err == nil {
			n.Tokens[c.PutToken.ID] = *c.PutToken
		}
	case c.DropToken != nil:
		if _, ok := n.Tokens[*c.DropToken]; !ok {
			return nil, Refuse(CodeNotFound, `see "raftvip token list"`, "no token %s", *c.DropToken)
		}
		delete(n.Tokens, *c.DropToken)
	case c.Move != nil:
		n.move(*c.Move, c.At)
	case c.Note != nil:
		err = n.note(*c.Note)
	case c.Raise != nil:
		err = n.raise(*c.Raise)
	case c.List != nil:
		err = n.list(*c.List)
	case c.Free != nil:
		err = n.free(*c.Free)
	case c.Rotate != nil:
		err = n.rotate(*c.Rotate)
	case c.Retire != nil:
		err = n.retire(*c.Retire)
	case c.ForgetLost != nil:
		n.Lost = nil
	case c.Tiebreak != nil:
		err = n.setTiebreak(*c.Tiebreak)
	case c.Track != nil:
		err = n.track(*c.Track)
	case c.Set != nil:
		err = n.set(*c.Set)
	case c.Pair != nil:
		err = n.pair(*c.Pair)
	default:
		err = Refuse(CodeBadRequest, "", "empty command in the log")
	}
	if err == nil && s.Group == "" && (c.Found != nil || c.Configure != nil || c.AddVIP != nil || c.DelVIP != nil || c.Raise != nil) {
		err = n.regroup(s.Instances, index, c.Voters)
	}
	if err != nil {
		return nil, err
	}
	n.pruneDrains()
	return n, nil
}

func (s *State) found(f BootstrapCommand, at time.Time) error {
	if s.Founded() {
		return Refuse(CodeAlreadyExists, "", "cluster %s exists already", s.ClusterID)
	}
	s.ClusterID = f.ClusterID
	s.Level, s.Format = f.Level, formatOf(f.Level)
	s.Heartbeat = HeartbeatSetting{Configured: cmp.Or(f.Settings.Timeout, f.Heartbeat), Current: f.Heartbeat, Previous: f.Heartbeat}
	if err := s.setTiebreak(f.Tiebreak); err != nil {
		return err
	}
	if err := f.Settings.check(); err != nil {
		return err
	}
	s.Settings = f.Settings
	for _, name := range f.Services {
		if err := s.track(TrackCommand{name, true}); err != nil {
			return err
		}
	}
	f.Node.Joined = at
	if err := s.putNode(f.Node); err != nil {
		return err
	}
	for _, t := range f.Tokens {
		if s.bounded() {
			if err := s.checkToken(t); err != nil {
				return err
			}
		}
		s.Tokens[t.ID] = t
	}
	if s.bounded() {
		if err := checkHeartbeat(f.Heartbeat); err != nil {
			return err
		}
	}
	return s.configure(Configuration{Instances: f.Instances})
}

func (s *State) join(j JoinCommand, at time.Time) error {
	if r, ok := s.Removed[j.Node.ID]; ok {
		return RemovedRefusal(r)
	}
	if j.Level < s.Level {
		return olderRefusal(j.Node.Name, j.Level, s.Level)
	}
	if !j.Trusted {
		t, ok := s.Tokens[j.TokenID]
		switch {
		case !ok || t.Uses <= 0:
			return Refuse(CodeWrongToken, `make a new one on a member with "raftvip token create"`,
				"the cluster does not know the token: it is used up, revoked or wrong")
		case at.After(t.Expires):
			return Refuse(CodeExpiredToken, `make a new one on a member with "raftvip token create"`,
				"the token expired %s ago", at.Sub(t.Expires).Round(time.Second))
		}
		t.Uses--
		if t.Uses == 0 {
			delete(s.Tokens, t.ID)
		} else {
			s.Tokens[t.ID] = t
		}
	}
	if old, ok := s.Nodes[j.Replace]; ok {
		if old.Name != j.Node.Name || old.ID == j.Node.ID {
			return Refuse(CodeBadRequest, "", "%s cannot replace %s", j.Node.Name, old.Name)
		}
		if err := s.removeNode(old.ID, at); err != nil {
			return err
		}
	}
	for _, other := range s.Nodes {
		// The new node's acknowledgements would be credited to the member at that address.
		if s.Level >= 2 && other.ID != j.Node.ID && other.Address == j.Node.Address {
			return Refuse(CodeAddressInUse, fmt.Sprintf(`if %s is gone: raftvip node remove %s; if this is the same node, join under its name with --replace`, other.Name, other.Name),
				"address %s is in use by member %s", other.Address, other.Name)
		}
	}
	if old, ok := s.Nodes[j.Node.ID]; ok {
		j.Node.Joined, j.Node.Drained = old.Joined, old.Drained
	} else {
		j.Node.Joined = at
	}
	if len(s.Lost) > 0 {
		s.isBack(j.Node)
	}
	return s.putNode(j.Node)
}

func (s *State) putNode(n NodeRecord) error {
	if r, ok := s.Removed[n.ID]; ok {
		return RemovedRefusal(r)
	}
	if s.bounded() {
		if err := checkNode(n); err != nil {
			return Refuse(CodeBadRequest, "", "%s", err)
		}
		if _, known := s.Nodes[n.ID]; !known && len(s.Nodes) >= MaxNodes {
			return Refuse(CodeBadRequest, "", "the cluster already has the maximum of %d nodes", len(s.Nodes))
		}
	}
	for _, other := range s.Nodes {
		if s.bounded() && other.ID != n.ID && (other.ID == n.Name || other.Name == n.ID) {
			return Refuse(CodeNameTaken, "choose another name with --name", "%s is the ID of one node and the name of another", n.Name)
		}
		if other.ID != n.ID && other.Name == n.Name {
			return Refuse(CodeNameTaken,
				fmt.Sprintf(`choose another name with --name; if %s has lost its data directory, join with --replace`, n.Name),
				"the name %s is taken by a member at %s", n.Name, other.Address)
		}
	}
	n.Generation = max(n.Generation, s.Nodes[n.ID].Generation)
	s.Nodes[n.ID] = n
	return nil
}

func (s *State) removeNode(id string, at time.Time) error {
	n, ok := s.Nodes[id]
	if !ok {
		return Refuse(CodeNotFound, `see "raftvip node list"`, "no node %s", id)
	}
	delete(s.Nodes, id)
	s.Removed[id] = RemovedNode{Name: n.Name, At: at}
	if s.bounded() {
		s.forgetRemoved()
	}
	return nil
}

func (s *State) configure(c Configuration) error {
	if s.bounded() {
		if err := checkInstances(c.Instances); err != nil {
			return err
		}
		if c.Heartbeat != 0 {
			if err := checkHeartbeat(c.Heartbeat); err != nil {
				return err
			}
		}
	}
	seen := make(map[netip.Addr][]Instance)
	names := make(map[string]bool)
	for _, in := range c.Instances {
		if names[in.Name] {
			return Refuse(CodeBadRequest, "", "instance %s appears twice", in.Name)
		}
		names[in.Name] = true
		for _, a := range in.Addresses {
			if !a.Prefix.IsValid() {
				return Refuse(CodeBadRequest, "", "instance %s has an invalid address", in.Name)
			}
			here := in
			here.Addresses = []Address{a}
			for _, other := range seen[a.Prefix.Addr()] {
				if !s.mayRepeat(other, here) {
					return Refuse(CodeAddressInUse, `see "raftvip vip list"`, "address %s is in instance %s and in %s", a.Prefix.Addr(), other.Name, in.Name)
				}
			}
			seen[a.Prefix.Addr()] = append(seen[a.Prefix.Addr()], here)
		}
	}
	s.Instances = slices.Clone(c.Instances)
	if c.Heartbeat > 0 {
		s.Heartbeat.Configured, s.Settings.Timeout = c.Heartbeat, 0
	}
	return nil
}

// setHeartbeat starts a change of the heartbeat timeout. Some voter may still use Previous, so a
// second change must wait until the first is complete.
func (s *State) setHeartbeat(d time.Duration) error {
	if s.Heartbeat.Previous != s.Heartbeat.Current {
		return Refuse(CodeNotReady, "try again when all nodes are running", "an earlier change of heartbeat_timeout has not reached every node yet")
	}
	if d <= 0 {
		return Refuse(CodeBadRequest, "", "heartbeat_timeout %s: must be greater than 0", d)
	}
	if s.bounded() {
		if err := checkHeartbeat(d); err != nil {
			return err
		}
	}
	s.Heartbeat.Current = d
	return nil
}

func (s *State) addVIP(v VIPCommand) error {
	if s.bounded() {
		in := Instance{Name: v.Instance, Group: v.Group, GARP: v.GARP, Addresses: []Address{v.Address}}
		if err := checkInstances(append(slices.Clone(s.Instances), in)); err != nil {
			return err
		}
	}
	if !v.Address.Prefix.IsValid() {
		return Refuse(CodeBadRequest, "", "invalid address")
	}
	if in, ok := s.Occupied(v.Instance, v.Group, v.Address); ok {
		return Refuse(CodeAddressInUse, `see "raftvip vip list"`, "address %s is already in instance %s", v.Address.Prefix, in)
	}
	s.ownInstances()
	for i := range s.Instances {
		if s.Instances[i].Name == v.Instance {
			s.Instances[i].Addresses = append(s.Instances[i].Addresses, v.Address)
			return nil
		}
	}
	s.Instances = append(s.Instances, Instance{Name: v.Instance, Group: v.Group, GARP: v.GARP, Addresses: []Address{v.Address}})
	return nil
}

// delVIP deletes an address. If the address is on several links, its zone names the interface.
func (s *State) delVIP(ip netip.Addr) error {
	ip, link, alike := ip.WithZone(""), ip.Zone(), 0
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			if a.Prefix.Addr() == ip && (link == "" || a.Dev == link) {
				alike++
			}
		}
	}
	if alike > 1 {
		return Refuse(CodeBadRequest, `name the interface: "raftvip vip del ADDRESS@INTERFACE"`, "%d virtual addresses on different links match %s", alike, ip)
	}
	s.ownInstances()
	for i := range s.Instances {
		in := &s.Instances[i]
		for k, a := range in.Addresses {
			if a.Prefix.Addr() == ip && (link == "" || a.Dev == link) {
				in.Addresses = slices.Delete(in.Addresses, k, k+1)
				return nil
			}
		}
	}
	return Refuse(CodeNotFound, `see "raftvip vip list"`, "no virtual address %s", ip)
}

func (s *State) move(m Move, at time.Time) {
	m.Seq = 1
	if k := len(s.Moves); k > 0 {
		m.Seq = s.Moves[k-1].Seq + 1
	}
	// A loss of quorum and the takeover of a stand-in are recorded later, with their own time.
	if !m.Loss && s.FeatureLevel() < pairLevel || m.At.IsZero() || m.At.After(at) {
		m.At = at
	}
	if s.bounded() {
		m.Group, m.From, m.To, m.Reason = printable(m.Group, 80), printable(m.From, 80), printable(m.To, 80), printable(m.Reason, MaxText)
	}
	s.Moves = slices.Concat(s.Moves[max(0, len(s.Moves)+1-maxMoves):], []Move{m})
}

func (s *State) note(c NoteCommand) error {
	s.Moves = slices.Clone(s.Moves)
	for i := len(s.Moves) - 1; i >= 0; i-- {
		if m := &s.Moves[i]; m.Group == c.Group && m.To == c.To && !m.Loss {
			m.Reason += "; " + c.Note
			if s.bounded() {
				m.Reason = printable(m.Reason, MaxText)
			}
			return nil
		}
	}
	return Refuse(CodeNotFound, "", "no move of group %s to %s", c.Group, c.To)
}

// dropExpired deletes the tokens that expired more than a day ago.
func (s *State) dropExpired(at time.Time) {
	for id, t := range s.Tokens {
		if at.Sub(t.Expires) > 24*time.Hour {
			delete(s.Tokens, id)
		}
	}
}
