package grouprunner

import (
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// handOvers is how many groups a node hands over at a time.
const handOvers = 4

// A File is the node's configuration file as last read: a configfile.File.
type File interface {
	Config() *config.Config
	// Fault says why the node cannot own whatever its checks say, or is "".
	Fault() string
	Adopt(state.Settings)
}

// A Watchdog is fed while each group's loop runs: a systemd.Watchdog.
type Watchdog interface {
	Beat(group string)
	Forget(group string)
}

// Parts are the parts of the daemon that the runners need.
type Parts struct {
	Node     *cluster.Node
	Checks   *check.Checks
	Services *service.Tracker    // nil on a witness
	Resolver *placement.Resolver // nil on a witness
	// Claims returns the listener for address conflicts in a group.
	Claims func(group string) owner.Listener
	// Hooks says what the hooks of a group, by name, are doing.
	Hooks func(group string) policy.Hooks
	// Demoting is that of hook.Hooks.
	Demoting func() bool
	// Describe adds the fields that belong to no group to this node's health report.
	Describe func(*health.NodeReport)
	// Backlog keeps the entries of the history that this node cannot commit.
	Backlog owner.Backlog
	// Loss is the last time without a majority of the voters.
	Loss     func() owner.QuorumLoss
	Watchdog Watchdog
	// Depart, if not nil, is owner.Config.Depart for a group.
	Depart func(group, to string, fault bool) (done func(moved bool))
	// Inputs says when the owners must decide again. Snapshots is notified when an owner's View has
	// changed.
	Inputs, Snapshots *wait.Signal
	// IsVirtual reports whether an address is virtual. VRRP never uses one as its source.
	IsVirtual func(netip.Addr) bool
	// Announcers is nil on a witness.
	Announcers *announce.Announcers
}

// A Set has this node's runners, one for each ownership group.
type Set struct {
	log     *slog.Logger
	kernel  *dataplane.Kernel
	file    File
	began   time.Duration // the start of the daemon, on CLOCK_BOOTTIME
	slots   owner.Slots   // of hand-overs
	decoder health.Reader // of the other members' reports
	own     ownReport
	reports groupReports
	ranked  rankedReports
	// unreached is the argument of SetUnreached.
	unreached atomic.Pointer[map[netip.Addr]string]
	// logged is the state at the end of the log when the daemon started, or nil.
	logged *state.State
	// notOnLoopback has the addresses that FollowDelivery cannot add, with the reasons.
	notOnLoopback atomic.Pointer[map[netip.Addr]string]
	// keptAfterLeave is the argument of KeepAfterLeave.
	keptAfterLeave atomic.Pointer[[]netip.Addr]
	// undrained is the argument of IgnoreDrain.
	undrained atomic.Bool
	// tenancy is nil unless BePassive was called.
	tenancy atomic.Pointer[tenancy]
	restart restart
	Parts
	// ClusterChanged is notified when the replicated state or a leader has changed.
	ClusterChanged wait.Signal
	// Rush is shared by the groups and their owners.
	Rush wait.Rush
	// Deadlines, if not nil, runs the timers of the leases. Set it before the first call of Sink.
	Deadlines *wait.Deadlines

	// routing has the goroutines that run until the addresses are gone. histories has those that
	// run until the node leaves the cluster.
	routing, histories errgroup.Group

	mu     sync.Mutex
	all    map[string]*Runner // by the group's ID
	sorted []*Runner          // what All returns, nil after a change
}

// New returns an empty set. It can receive leases (Sink) at once; everything else starts with Open
// and Run.
func New(k *dataplane.Kernel, file File, log *slog.Logger) *Set {
	return &Set{log: log, kernel: k, file: file, began: boottime.Now(), slots: owner.NewSlots(handOvers), all: make(map[string]*Runner)}
}

// Open gives the set the parts that it needs to own addresses, and completes the default group's
// runner, which exists from the start.
func (s *Set) Open(p Parts) {
	s.Parts = p
	if last, err := p.Node.Group(state.DefaultGroup).LogEnd(); err == nil { // the log's fault is reported elsewhere
		s.logged = last.State
	}
	s.adoptSettings()
	s.inheritCarried()
	s.open(s.get(state.DefaultGroup))
}

func (s *Set) get(id string) *Runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.all[id]
}

// All returns the runners that have an owner, the default group's first. The slice is shared.
func (s *Set) All() []*Runner {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sorted != nil {
		return s.sorted
	}
	var out []*Runner
	for _, id := range slices.Sorted(maps.Keys(s.all)) {
		if t := s.all[id]; t.Owner != nil {
			out = append(out, t)
		}
	}
	slices.SortStableFunc(out, func(a, b *Runner) int {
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

// Reconsider makes the owners and their observers read the state again.
func (s *Set) Reconsider() { s.Inputs.Notify() }

// HasTurned reports whether the default group's loop has run once.
func (s *Set) HasTurned() bool { return s.get(state.DefaultGroup).Owner.View().LastIteration != 0 }

// Took is when this node last began to own in a group, as boottime.Now.
func (s *Set) Took() (at time.Duration) {
	for _, t := range s.All() {
		if v := t.Owner.View(); v.Owning {
			at = max(at, v.Since)
		}
	}
	return at
}

// Lease is the term in which this node owns a group, and until when, as boottime.Now; 0 and 0 if
// it does not.
func (s *Set) Lease(group string) (term uint64, until time.Duration) {
	if t := s.get(group); t != nil {
		return t.gate.Lease()
	}
	return 0, 0
}

// Note adds a remark to the history entry of this node's present ownership of a group.
func (s *Set) Note(group, text string) {
	if t := s.get(group); t != nil {
		s.write(t, state.Command{Note: &state.NoteCommand{Group: s.Node.GroupName(group), To: s.Node.Self().Name, Note: text}})
	}
}

// Released reports whether none of the addresses is behind this group's gates on this node, and
// none will be added: the owner has applied the address list of that version. Their probe ports
// must be closed too.
func (s *Set) Released(id string, version uint64, addresses []netip.Addr) bool {
	if s.holdsCarried() {
		return false
	}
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
	return follows >= version && letWent(kept.Status(), addresses) && s.Announcers.Withdrawn(id)
}

// Owns implements cluster.Options.Owns.
func (s *Set) Owns(id string) bool {
	t := s.get(id)
	if t == nil {
		return false
	}
	s.mu.Lock()
	loop := t.Owner
	s.mu.Unlock()
	return loop != nil && loop.View().Owning
}
