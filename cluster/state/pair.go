package state

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// pairLevel is the first feature level at which a takeover keeps its own time.
const pairLevel = 7

// A TiebreakMode says how a node of a pair comes to hold the third vote.
type TiebreakMode string

// The values of TiebreakMode.
const (
	// TiebreakOff means that a pair has no third vote, and needs both nodes.
	TiebreakOff TiebreakMode = ""
	// TiebreakAuto acts as TiebreakOwner until the daemon has chosen that or TiebreakLAN.
	TiebreakAuto TiebreakMode = "auto"
	// TiebreakOwner keeps the vote on the node that owns the addresses.
	TiebreakOwner TiebreakMode = "owner"
	// TiebreakLAN does the same, but the LAN decides whether a node may own without its peer.
	TiebreakLAN TiebreakMode = "lan"
	// TiebreakRegister gives the vote to the node that first creates a cell in a store.
	TiebreakRegister TiebreakMode = "register"
	// TiebreakCloud is like TiebreakLAN, but a cloud provider's API decides.
	TiebreakCloud TiebreakMode = "cloud"
	// TiebreakRouted is like TiebreakCloud without an API: a silent peer counts as dead.
	TiebreakRouted TiebreakMode = "routed"
)

// StandsIn reports whether a node may own without its peer and without the third vote.
func (m TiebreakMode) StandsIn() bool {
	return m == TiebreakLAN || m == TiebreakCloud || m == TiebreakRouted
}

// NoGateway is the Tiebreak.Gateway with which a carrier on the interface is enough.
const NoGateway = "none"

// A Tiebreak is the setting that applies while the cluster has exactly two voters.
type Tiebreak struct {
	Mode TiebreakMode `json:"mode,omitempty"`
	// Register is the location of the store. It never contains a credential.
	Register string `json:"register,omitempty"`
	// Marker names a cell that was created at setup. A store without that cell is the wrong one.
	Marker string `json:"marker,omitempty"`
	// Gateway is the address that TiebreakLAN asks, NoGateway, or "" for the default gateway.
	Gateway string `json:"gateway,omitempty"`
}

// String returns the setting as an operator writes it.
func (t Tiebreak) String() string {
	switch {
	case t.Mode == TiebreakOff:
		return "off"
	case t.Mode == TiebreakRegister:
		return t.Register
	case t.Gateway != "":
		return "lan gateway " + t.Gateway
	}
	return string(t.Mode)
}

// Effective returns the setting under which a pair runs.
func (t Tiebreak) Effective() Tiebreak {
	if t.Mode == TiebreakAuto {
		return Tiebreak{Mode: TiebreakOwner}
	}
	return t
}

// maxRegister limits the location of a register in bytes.
const maxRegister = 1024

// randomName matches a marker or a nonce. Both become part of a cell's name.
var randomName = regexp.MustCompile(`^[A-Za-z0-9]{8,64}$`)

func (t Tiebreak) valid() bool {
	switch t.Mode {
	case TiebreakOff, TiebreakAuto, TiebreakOwner, TiebreakCloud, TiebreakRouted:
		return t == Tiebreak{Mode: t.Mode}
	case TiebreakLAN:
		ip, err := netip.ParseAddr(t.Gateway)
		return t.Register == "" && t.Marker == "" && (t.Gateway == "" || t.Gateway == NoGateway || err == nil && ip.Zone() == "")
	case TiebreakRegister:
		return t.Gateway == "" && t.Register != "" && t.Register == printable(t.Register, maxRegister) && randomName.MatchString(t.Marker)
	}
	return false
}

// A Pair is one third voter: two nodes under one tie-breaker. It never changes. Other nodes or
// another tie-breaker get a new Pair, which Raft knows as a different voter.
type Pair struct {
	// Series is the log index of the command that created the pair, or 0 if there is no pair.
	Series uint64 `json:"series"`
	// Nodes are the IDs of the two nodes, in ascending order.
	Nodes    [2]string `json:"nodes"`
	Tiebreak Tiebreak  `json:"tiebreak"`
	// Cells is the prefix of the pair's cells in a register.
	Cells string `json:"cells"`
}

// Voter returns the Raft server ID of the pair's third voter.
func (p Pair) Voter() string { return fmt.Sprintf("tiebreak.%d", p.Series) }

// thirdVoter matches no node ID, because those end in a hyphen and a random suffix.
// IsThirdVoter reports whether a server in a Raft configuration is a pair's third voter. That voter
// is not a node.
func IsThirdVoter(id string) bool {
	number, ok := strings.CutPrefix(id, "tiebreak.")
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}

// A PairCommand creates a Pair under the current tie-breaker. Without nodes it records that the
// cluster has more than two voters.
type PairCommand struct {
	Nodes []string `json:"nodes,omitempty"`
	// Nonce is random. A cluster that is rebuilt or recovered may repeat a log index, but must not
	// find old cells.
	Nonce string `json:"nonce,omitempty"`
}

func (s *State) setTiebreak(t Tiebreak) error {
	if !t.valid() {
		return Refuse(CodeBadRequest, "", "invalid tie-breaker %.80q", t.String())
	}
	if s.Tiebreak = t; t.Mode == TiebreakOff {
		s.Pair = Pair{}
	}
	return nil
}

func (s *State) pair(c PairCommand) error {
	if len(c.Nodes) == 0 {
		s.Pair = Pair{}
		// Stored logs and 1.1.0 rely on this. The leader restores the setting with its next command.
		if s.Tiebreak.Mode == TiebreakAuto || s.Tiebreak.Mode == TiebreakLAN {
			s.Tiebreak = Tiebreak{Mode: TiebreakOwner}
		}
		return nil
	}
	ids := slices.Compact(slices.Sorted(slices.Values(c.Nodes)))
	if len(ids) != 2 || !randomName.MatchString(c.Nonce) || s.Tiebreak.Mode == TiebreakOff {
		return Refuse(CodeBadRequest, "", "a pair needs two nodes, a nonce and a tie-breaker")
	}
	for _, id := range ids {
		if n, ok := s.Nodes[id]; !ok || n.Witness {
			return Refuse(CodeNotFound, "", "node %.80q is not a member that can own addresses", id)
		}
	}
	s.Pair = Pair{
		Series: s.Version, Nodes: [2]string(ids), Tiebreak: s.Tiebreak.Effective(),
		Cells: fmt.Sprintf("%s/%d-%s", s.ClusterID, s.Version, c.Nonce),
	}
	return nil
}

// withThirdVoter adds the third voter to a new group's first voters if the default group has it.
// The group could otherwise elect no leader while one node of the pair is down.
func (s *State) withThirdVoter(first []GroupVoter, inDefault []string) []GroupVoter {
	id := s.Pair.Voter()
	stranger := func(v GroupVoter) bool { return !slices.Contains(s.Pair.Nodes[:], v.ID) }
	if len(first) != 2 || slices.ContainsFunc(first, stranger) || !slices.Contains(inDefault, id) {
		return first
	}
	return append(first, GroupVoter{ID: id, Address: id}) // the address is never dialled
}
