package lan

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// An Owner is this node's ownership loop of one group.
type Owner interface {
	// Targets returns the group's addresses on this node, including those that it cannot serve now.
	// The caller must not modify the result.
	Targets() []Target
	Role() Role
	// Answers reports whether this node's kernel answers for an address now.
	Answers(netip.Addr) bool
	Announce(reason string)
	// Reconsider makes the loops of all groups read their lists again, which change when the peer is overdue.
	Reconsider()
}

// A Role is what a node does for a group, and what it could do.
type Role struct {
	// Answers means that its kernel answers for some address.
	Owning, Answers, Fit, Preempts bool
	// Barred means that the node is unfit although all its checks have reported.
	Barred bool
	// Lapsed means that the node has stood in, and waits for its lease to return.
	Lapsed bool
	// Missing counts the addresses that the node cannot serve.
	Missing, Priority int
}

// A Node is the cluster.Node.
type Node interface {
	LastKnownState() *state.State
	Advertise() string
	Detour(nodeID string) string
	Call(ctx context.Context, address, path string, in, out any) error
}

// Config holds the dependencies of a Watcher.
type Config struct {
	Log     *slog.Logger
	Now     func() time.Duration // as boottime.Now
	Keeper  *pair.Keeper
	Node    Node
	Network Network
	// Links returns the machine's interfaces. It must not block.
	Links func() []vip.Link
	// Changed is notified when the interfaces may have changed.
	Changed *wait.Signal
	// IsVirtual reports whether an address is virtual, and OfPair whether it is that or a node's own.
	IsVirtual, OfPair func(netip.Addr) bool
	// Owner returns the ownership loop of a group, or nil.
	Owner func(group string) Owner
	// Obstacle returns why ARP cannot decide for this node's configuration, or nil.
	Obstacle func() error
	// Waived reports whether an operator has told this node that a carrier is enough, before the pair could agree on it.
	Waived func() bool
	// StationFile is where the peer's Stations are stored.
	StationFile string
	// Unreached receives the addresses at which clients cannot reach this node, with the reasons.
	Unreached func(map[netip.Addr]string)
}

// A Watcher obtains leases from the LAN while the peer is quiet. Under any other tie-breaker
// it only patrols.
type Watcher struct {
	cfg     Config
	started time.Duration
	// wake wakes the loop, and hello makes it exchange an advertisement with the peer. roused tells the
	// patrol that the roles may have changed.
	wake, hello, roused chan struct{}
	// rewired tells the preflights that the links with addresses may have changed.
	rewired wait.Token
	// checking holds a token during checkReach.
	checking chan struct{}
	// testing is held during a preflight. Two at once would share the frames, and both be late.
	// asking keeps the answer to a poll out of a measurement of the gateway.
	testing, asking wait.Mutex

	mu     sync.Mutex
	known  knowledge
	budget budget
}

// knowledge is what the loop and the preflights have found out.
type knowledge struct {
	// gateway is the result of the last lookup that succeeded. The route is gone while a link is down.
	gateway Gateway
	// prompt means that it has answered two questions in quick succession, so a poll uses up no answer that a lease needs.
	prompt bool
	// unreached is an address on a link whose gateway answers another node and not this one, or zero.
	unreached netip.Addr
	// peer is the peer's reply in the last test.
	peer     Heard
	stations stations
	// unheard is the result of the last test, if that keeps this node from taking over.
	unheard error
	// ackedAt is dialogue.ackedAt. routedAt is when the gateway last forwarded an advertisement.
	ackedAt, routedAt time.Duration
	// apart is set during a heartbeatLoss, and silent if the gateway does not answer then.
	apart, silent bool
	// peerGone means that the gateway answers, and has done so for a while without the peer.
	peerGone bool
}

// New returns a Watcher. It starts nothing; call Run.
func New(c Config) *Watcher {
	stations, err := loadStations(c.StationFile)
	if err != nil {
		c.Log.Warn("cannot read the peer's addresses; the next test of the LAN replaces them", "error", err)
	}
	return &Watcher{
		cfg: c, started: c.Now(), known: knowledge{stations: stations}, rewired: make(wait.Token, 1),
		wake: c.Keeper.Vote().Alarms(), hello: make(chan struct{}, 1), roused: make(chan struct{}, 1), checking: make(chan struct{}, 1),
	}
}

// Run watches the LAN and runs the preflights until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { w.keepTesting(ctx) })
	tasks.Go(func() { w.keepPolling(ctx) })
	tasks.Go(func() { w.keepPatrolling(ctx) })
	l := &loop{Watcher: w, wire: newWire(&w.cfg, func() { wait.Notify(w.wake) }), dialogue: dialogue{seq: rand.Uint64()}, macs: map[string]string{}}
	defer l.wire.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		hello := false
		select {
		case <-timer.C:
		case <-w.wake:
		case <-w.hello:
			hello = true
		case <-ctx.Done():
			return
		}
		timer.Reset(l.step(hello) - w.cfg.Now())
		wait.Notify(w.roused)
	}
}

func (w *Watcher) knowledge() knowledge {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.known
}

func (w *Watcher) learn(change func(*knowledge)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change(&w.known)
}

// spend reports whether another question or probe fits into its share of the budget.
func (w *Watcher) spend(share int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.budget.spend(w.cfg.Now(), share)
}

// spent counts the questions and probes of the last second.
func (w *Watcher) spent() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.budget.spent(w.cfg.Now())
}

// Crowding returns how many repetitions a burst of announcements must leave out to stay within the budget.
func (w *Watcher) Crowding() int { return max(w.spent()-burstShare, 0) }

// addrOf returns the IP address of a member. A name is not resolved.
func (w *Watcher) addrOf(id string) netip.Addr {
	at, _ := netip.ParseAddrPort(w.cfg.Node.LastKnownState().Nodes[id].Address)
	return at.Addr().Unmap().WithZone("")
}

// routedAddrOf returns where a gateway can send frames for a member. told is what that member has said.
func (w *Watcher) routedAddrOf(id string, g Gateway, told Heard) netip.Addr {
	if addr := w.addrOf(id); w.cfg.onLink(g.Link, addr) && addr.Is4() == g.Addr.Is4() {
		return addr
	}
	return cmp.Or(told.Addr, w.knowledge().stations.of(id, g.Link).Addr)
}

func (w *Watcher) call(ctx context.Context, id, path string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, CallWithin)
	defer cancel()
	return w.cfg.Node.Call(ctx, w.cfg.Node.LastKnownState().Nodes[id].Address, path, in, out)
}

func (w *Watcher) debug(what string, err error) {
	if err != nil {
		w.cfg.Log.Debug(what, "error", err) // the preflight reports it
	}
}

// Gateway returns the gateway that was last found, or the zero value.
func (w *Watcher) Gateway() Gateway { return w.knowledge().gateway }

// GatewayIsSilent reports whether the gateway fails to answer while the peer is overdue.
func (w *Watcher) GatewayIsSilent() bool { return w.knowledge().silent }

// PeerIsGone reports whether this node reaches the gateway, but has had no sign of its peer for a while.
func (w *Watcher) PeerIsGone() bool { return w.knowledge().peerGone }

// Hindrance returns why this node would not take over from a dead peer, or nil. The takeover uses
// the same function.
func (w *Watcher) Hindrance() error { return errors.Join(w.cfg.Obstacle(), w.knowledge().unheard) }
