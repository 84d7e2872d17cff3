// Package connections decides what becomes of TCP connections when an address moves: the previous owner
// drains or resets them, and the new owner wakes the clients that still wait. DESIGN.md has the protocol.
package connections

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Node is this member of the cluster. Groups and members are named by their IDs.
type Node interface {
	// Peers returns the other members that can own addresses.
	Peers() []string
	// Caller returns the member that sent a request.
	Caller(context.Context) string
	Name(member string) string
	Call(ctx context.Context, member, path string, in, out any) error
	Groups() []string
	Role(group string) Role
	Outlook(group string) Outlook
	Addresses(group string) []Address
	// Tracked returns the services of a group, and EndKeepAlives is that of service.Tracker.
	Tracked(group string) []string
	EndKeepAlives(ctx context.Context, name string, d service.Drain) api.ProxyReload
	// Retain keeps addresses in the kernel after their release.
	Retain(group string, addrs []netip.Addr)
	// Note adds a remark to the history entry of the first move from a term on.
	Note(ctx context.Context, group string, term uint64, text string) error
	// Publish sends the Service's status to the other members.
	Publish()
}

// A Role is this node's part in a group.
type Role struct {
	Term    uint64
	Leading bool
	// Owning means that the gate is open, and Announced that the addresses are also up.
	Owning, Announced bool
}

// Config holds the dependencies of a Service.
type Config struct {
	Node   Node
	Kernel Kernel
	File   func() *config.Config
	// Snapshots says when a role or the file may have changed.
	Snapshots *wait.Signal
	Log       *slog.Logger
	Now       func() time.Duration // as boottime.Now
}

// A Service follows the connections of all groups on one node. It is safe for concurrent use.
type Service struct {
	cfg       Config
	census    census
	relays    relays
	tickles   tickleQueue
	overrides overrides
	share     chan struct{} // wakes shareLoop
	tasks     sync.WaitGroup

	mu      sync.Mutex
	totals  api.Connections
	stopBy  time.Duration // when draining must end because the daemon stops, or 0
	leaveBy time.Duration // the same while the node leaves the cluster, or never
	// undrainedTotal is api.DrainProgress.Undrained.
	undrainedTotal uint64
	// reloads has what became of the proxies since the last move, by service.
	reloads map[string]api.ProxyReload
}

// New returns a Service. It starts nothing; call Run.
func New(c Config) *Service {
	s := &Service{
		cfg: c, leaveBy: never, census: census{kernel: c.Kernel, now: c.Now}, share: make(chan struct{}, 1),
		relays:    relays{cfg: c, groups: make(map[string]*groupRelays)},
		tickles:   tickleQueue{wake: make(chan struct{}, 1)},
		overrides: overrides{byGroup: make(map[string]override)},
		reloads:   make(map[string]api.ProxyReload),
	}
	s.census.addresses = s.addresses
	c.Snapshots.Subscribe(s)
	return s
}

// Run works until ctx ends, which must be after the last hand-over. It then waits for the connections
// that drain, at most for stopbudget.Drain.
func (s *Service) Run(ctx context.Context) {
	s.tasks.Go(func() { s.shareLoop(ctx) })
	s.receiveLoop(ctx)
	s.mu.Lock()
	s.stopBy = s.cfg.Now() + stopbudget.Drain
	s.mu.Unlock()
	if !s.Status().Until.IsZero() {
		s.cfg.Log.Info("stopping when the connections have drained", "limit", s.relays.stopWithin())
	}
	s.tasks.Wait()
}

// Finish waits until the connections of all moves have ended. It lets them drain for at most stopbudget.Drain.
func (s *Service) Finish(ctx context.Context) {
	if s == nil {
		return
	}
	limit := func(to time.Duration) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.leaveBy = to
	}
	limit(s.cfg.Now() + stopbudget.Drain)
	defer limit(never)
	for p := s.relays.progress(""); p.Busy && wait.Sleep(ctx, takeoverPause) == nil; p = s.relays.progress("") {
		if p.Draining > 0 {
			api.Progress(ctx, "waiting up to %s for the connections to drain", stopbudget.Drain)
		}
	}
}

// Notify tells the Service that a role or the file has changed. It never blocks.
func (s *Service) Notify() {
	wait.Notify(s.share)
	wait.Notify(s.tickles.wake)
}

// background runs f in a goroutine that Run waits for, or directly if Run may have returned.
func (s *Service) background(f func()) {
	s.mu.Lock()
	running := s.stopBy == 0
	if running {
		s.tasks.Go(f)
	}
	s.mu.Unlock()
	if !running {
		f()
	}
}

// Status returns this node's connections in all groups. A nil Service, as on a witness, has none.
func (s *Service) Status() api.Connections {
	if s == nil {
		return api.Connections{}
	}
	return s.statusOf("").Connections
}

// Progress is Status with what a health report leaves out, for one group or for all if group is "".
func (s *Service) Progress(group string) api.DrainProgress {
	if s == nil {
		return api.DrainProgress{}
	}
	// Read the roles first: a departure exists before the gate shuts.
	owns := false
	for _, id := range s.cfg.Node.Groups() {
		owns = owns || (group == "" || group == id) && s.cfg.Node.Role(id).Owning
	}
	p := s.statusOf(group)
	p.Owns, p.Known = owns, s.tickles.shared()
	return p
}

func (s *Service) statusOf(group string) api.DrainProgress {
	p := s.relays.progress(group)
	s.mu.Lock()
	defer s.mu.Unlock()
	p.Finished, p.Reset, p.Tickled = s.totals.Finished, s.totals.Reset, s.totals.Tickled
	p.Undrained = s.undrainedTotal
	for _, name := range slices.Sorted(maps.Keys(s.reloads)) {
		p.Reloads = append(p.Reloads, s.reloads[name])
	}
	return p
}

func (s *Service) count(finished, reset, tickled int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.totals.Finished += uint64(finished)
	s.totals.Reset += uint64(reset)
	s.totals.Tickled += uint64(tickled)
}

// noteWithin limits the wait for a history entry and for the leader that amends it.
const noteWithin = 3 * time.Second

func (s *Service) note(group string, term uint64, text string) {
	ctx, cancel := context.WithTimeout(context.Background(), noteWithin)
	defer cancel()
	if err := s.cfg.Node.Note(ctx, group, term, text); err != nil {
		s.cfg.Log.Info("the history lacks a remark about connections", "note", text, "reason", err)
	}
}
