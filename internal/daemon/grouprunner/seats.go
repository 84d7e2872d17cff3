package grouprunner

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/node/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
)

// handOvers is how many groups a node hands over at a time.
const handOvers = 4

// A File is the node's file as last read: a nodefile.File.
type File interface {
	Config() *config.Config
	// Fault says why the node cannot own whatever its checks say, or is "".
	Fault() string
}

// A Watchdog is fed while each group's loop turns: a systemd.Watchdog.
type Watchdog interface {
	Beat(group string)
	Forget(group string)
}

// Parts are the daemon's other parts, as far as the seats need them.
type Parts struct {
	Node   *cluster.Node
	Checks *check.Checks
	Places *placement.Places // nil on a witness
	// Claims hear who else claims a group's addresses.
	Claims func(group string) owner.Listener
	// Describe adds to this node's hint what is of no group.
	Describe func(*health.Hint)
	// Loss is the last time without a majority of the voters.
	Loss     func() owner.QuorumLoss
	Watchdog Watchdog
	// Turned, if not nil, is told of each turn of the default group's loop.
	Turned func()
	// Observe is called when an owner's View has news. It must not block.
	Observe func()
	// IsVirtual tells of a virtual address: nobody speaks VRRP from one.
	IsVirtual func(netip.Addr) bool
	// Unannounced is what the network does not deliver to this node, or would not.
	Unannounced func() *announce.Obstacles
}

// Seats are this node's in all ownership groups.
type Seats struct {
	log     *slog.Logger
	kernel  *dataplane.Kernel
	file    File
	turns   owner.Turns // of hand-overs
	hints   health.Reader
	told    told
	reports groupReports
	Parts

	// routing is what runs until the addresses are gone, histories until the cluster is left.
	routing, histories errgroup.Group

	mu     sync.Mutex
	all    map[string]*Seat // by the group's ID
	sorted []*Seat          // what All returns, nil after a change
}

// New makes the seats of a node. They can take leases (Sink); what else they do begins with
// Open and Run.
func New(k *dataplane.Kernel, file File, log *slog.Logger) *Seats {
	return &Seats{log: log, kernel: k, file: file, turns: owner.NewTurns(handOvers), all: make(map[string]*Seat)}
}

// Open gives the seats what they need to own, and makes that of the default group whole:
// it is there from the start.
func (s *Seats) Open(p Parts) {
	s.Parts = p
	s.open(s.get(state.DefaultGroup))
}

func (s *Seats) get(id string) *Seat {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[id]
}

// All are the seats that have an owner, the default group's first. The slice is shared.
func (s *Seats) All() []*Seat {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sorted != nil {
		return s.sorted
	}
	var out []*Seat
	for _, id := range slices.Sorted(maps.Keys(s.all)) {
		if t := s.all[id]; t.Owner != nil {
			out = append(out, t)
		}
	}
	slices.SortStableFunc(out, func(a, b *Seat) int {
		switch {
		case a.ID == state.DefaultGroup:
			return -1
		case b.ID == state.DefaultGroup:
			return 1
		}
		return 0
	})
	s.sorted = out
	return out
}

// Wake has what was decided looked at again.
func (s *Seats) Wake() {
	for _, t := range s.All() {
		t.Owner.Wake()
	}
}

// HasTurned tells whether the default group's loop has turned once.
func (s *Seats) HasTurned() bool { return s.get(state.DefaultGroup).Owner.View().LastTurn != 0 }

// Took is when this node last began to own in a group, as boottime.Now.
func (s *Seats) Took() (at time.Duration) {
	for _, t := range s.All() {
		if v := t.Owner.View(); v.Owning {
			at = max(at, v.Since)
		}
	}
	return at
}

// Lease is the term in which this node owns a group, and until when, as boottime.Now; 0 and 0 if
// it does not.
func (s *Seats) Lease(group string) (term uint64, until time.Duration) {
	if t := s.get(group); t != nil {
		return t.gate.Lease()
	}
	return 0, 0
}

// Note adds a remark to the newest entry of a group's history, which says that this node owns.
func (s *Seats) Note(group, text string) {
	if t := s.get(group); t != nil {
		s.write(t, state.Command{Note: &state.NoteCommand{Group: s.Node.GroupName(group), To: s.Node.Self().Name, Note: text}})
	}
}

// Order ranks the nodes that may own in a group, by their latest hints, for the election
// after a leader was lost.
func (s *Seats) Order(group, lost string) []string {
	hints := health.In(group, s.Seen())
	connected := func(id string) bool { return id != lost }
	now := s.Node.State()
	candidates := health.Candidates(now, group, "", hints, votes(s.Node.SuffragesIn(group)), connected, false)
	for i := range candidates {
		// Reports come by way of the leader, so none has come for the timeout in which it was missed.
		candidates[i].ReportAge = max(0, candidates[i].ReportAge-now.Heartbeat.Promise())
	}
	return policy.Rank(candidates, "")
}

// Released tells whether none of the addresses is on this node beneath the seat's gates, and
// none will be: the owner has had its list follow the version.
func (s *Seats) Released(id string, version uint64, addresses []netip.Addr) bool {
	t := s.get(id)
	if t == nil {
		return true // nothing is ever owned here in that group
	}
	s.mu.Lock()
	kept, loop := t.Kept, t.Owner
	s.mu.Unlock()
	if loop == nil {
		return true // its loop will begin with a newer list
	}
	view := loop.View()
	follows := view.ListVersion
	if id == state.DefaultGroup {
		follows = view.Version
	}
	return follows >= version && letWent(kept.Status(), addresses)
}
