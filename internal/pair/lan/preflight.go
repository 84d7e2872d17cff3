package lan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// A test waits for a frame for testRounds times testPause.
	testRounds, testPause = 25, 20 * time.Millisecond
	// testEvery is the time between the frames of a test. A lease needs that rate at the default timeout.
	testEvery = 210 * time.Millisecond
	// testTries is how often the test with the peer must fail. The addresses may move during one.
	testTries = 3
	// gatewayTries is how many questions a silent gateway has missed.
	gatewayTries = 4
	// PathListen and PathSuspect are where the members serve Listen and Suspect. CallWithin limits a call.
	PathListen, PathSuspect, CallWithin = "/peer/tiebreak-listen", "/peer/gateway-test", 2 * time.Second
	// undecidedRetry is the pause after a preflight without a result.
	undecidedRetry = time.Second
	// sideLinksEvery is how often a standby probes the links that nothing else watches.
	sideLinksEvery = 5 * time.Second
)

// ErrUndecided marks a preflight that could not be completed, and so says nothing about the LAN.
var ErrUndecided = errors.New("the LAN cannot be tested now")

// ErrNoARP marks an interface on which no neighbour can be asked, such as a tunnel.
var ErrNoARP = errors.New("does not use ARP")

// errUnheard marks the result that would let this node take the addresses from a live owner.
var errUnheard = errors.New("IP protocol 112 does not pass between the nodes, nor does ARP; in a security group, allow that protocol between them")

// A RoutedPeerError is errUnheard for a peer in another subnet. It is sent no IP protocol 112, so no filter is to blame.
type RoutedPeerError struct {
	Peer netip.Addr
	Link string
}

func (e RoutedPeerError) Error() string {
	return fmt.Sprintf("the peer %s is behind a router, and does not hear this node's ARP on %s", e.Peer, e.Link)
}

// Is lets the error count as errUnheard.
func (RoutedPeerError) Is(target error) bool { return target == errUnheard }

// keepTesting runs the preflight for each new pair, when the peer is back, when either node has news of the
// gateway, when a link with addresses has failed, returned or fallen silent, and periodically.
func (w *Watcher) keepTesting(ctx context.Context) {
	var tested pair.Status
	var links []string
	var due <-chan time.Time
	var pause time.Duration // of due
	sideLinks := wait.NewTicker(sideLinksEvery)
	defer sideLinks.Stop()
	w.cfg.Changed.Subscribe(w.rewired)
	for {
		changed, s := w.cfg.Keeper.Changed(), w.cfg.Keeper.Status()
		onLAN := s.Pair.Tiebreak.Mode == state.TiebreakLAN
		peerIsBack := s.PeerProcess != tested.PeerProcess || tested.Away && !s.Away
		gatewayChanged := s.Own.Preflight.Silent != tested.Own.Preflight.Silent || s.Peer.Preflight.Silent != tested.Peer.Preflight.Silent
		news := s.Pair != tested.Pair || peerIsBack || gatewayChanged
		switch {
		case !onLAN:
			due = nil
		case news || !slices.Equal(w.runningLinks(), links):
			tested, links = s, w.runningLinks()
			pause = pair.PreflightEvery
			if result := w.Preflight(ctx); !result.Done || s.Away { // no frame is sent while the peer is away
				pause = undecidedRetry
			} else if result.Fault != "" {
				pause = pair.PreflightRetry
			}
			due = time.After(pause)
		case s.Own.Preflight.Fault != "" && pause == pair.PreflightEvery: // an operator's test has found it
			pause, due = pair.PreflightRetry, time.After(pair.PreflightRetry)
		}
		select {
		case <-changed:
		case <-w.rewired:
		case <-sideLinks.C:
			passed := onLAN && s.InTouch && s.Own.Preflight.Fault == ""
			if passed && !w.sideLinksAnswer(ctx, s.PeerID) {
				tested = pair.Status{}
			}
		case <-due:
			tested = pair.Status{}
		case <-ctx.Done():
			return
		}
	}
}

// sideLinksAnswer probes the peer's addresses on the links that have neither the heartbeats nor the
// patrol. The owner's kernel answers, so its daemon stays idle.
func (w *Watcher) sideLinksAnswer(ctx context.Context, peer string) bool {
	t, gateway := w.newTest(), w.Gateway()
	defer t.wire.close()
	others, _ := w.targetsByRole()
	return !slices.ContainsFunc(perLink(others), func(o Target) bool {
		watched := w.cfg.onLink(o.Link, w.addrOf(peer)) || o.Link == gateway.Link && gateway.Addr.IsValid()
		return !watched && !t.answered(ctx, o, 2, answerWithin)
	})
}

// runningLinks returns the links that have addresses and a carrier.
func (w *Watcher) runningLinks() (names []string) {
	var targets []Target
	for _, owner := range w.owners() { // in any order, which saves asking for their roles
		targets = append(targets, perLink(owner.Targets())...)
	}
	for _, l := range w.cfg.Links() {
		if l.Running && slices.ContainsFunc(targets, func(t Target) bool { return t.Link == l.Name }) {
			names = append(names, l.Name)
		}
	}
	slices.Sort(names)
	return names
}

// Preflight tests the LAN of the current pair, and reports the result to the Keeper. The result is
// zero if the test could not be completed.
func (w *Watcher) Preflight(ctx context.Context) pair.Preflight {
	w.testing.Lock()
	defer w.testing.Unlock()
	s := w.cfg.Keeper.Status()
	ctx, abandon := context.WithCancel(ctx)
	defer abandon()
	result, err := w.preflight(ctx, abandon, s)
	switch {
	case ctx.Err() != nil:
		return pair.Preflight{}
	case errors.Is(err, ErrUndecided):
		if w.knowledge().unheard == nil && w.cfg.Keeper.Status().Own.Preflight.Fault != "" {
			w.cfg.Keeper.Report(s.Pair.Series, pair.Preflight{}) // the earlier fault was not found again
		}
		return pair.Preflight{}
	}
	result.Done, result.Fault = true, pair.PreflightOf(0, err).Fault
	w.cfg.Keeper.Report(s.Pair.Series, result)
	if err := w.saveStations(); err != nil {
		w.cfg.Log.Error("cannot write the data directory", "error", err)
	}
	return result
}

func (w *Watcher) preflight(ctx context.Context, abandon context.CancelFunc, s pair.Status) (result pair.Preflight, err error) {
	gateway, unreached := w.cfg.gatewayOf(s.Pair.Tiebreak.Gateway, w.targets())
	if unreached == nil {
		w.useGateway(gateway)
	}
	if err := w.cfg.Obstacle(); err != nil || errors.Is(unreached, ErrUndecided) {
		return result, cmp.Or(err, unreached)
	}
	if s.Active && s.Away { // the loop asks the gateway, and the peer would take probes for a takeover
		if w.cfg.Waived() {
			unreached = nil
		} else if unreached == nil && w.knowledge().silent {
			unreached = silentError(gateway)
		}
		if unreached == nil {
			w.cfg.Keeper.ReportGateway(false)
		}
		return result, cmp.Or(unreached, fmt.Errorf("%w: the peer does not respond", ErrUndecided))
	}
	// The other tests take a second. Until a new process of the peer has replied, a takeover needs the slow probes.
	wait.Notify(w.hello)
	t := w.newTest()
	t.abandon = abandon
	defer t.wire.close()
	var slow bool
	if unreached == nil {
		slow, unreached = t.testGateway(ctx, &gateway, s)
	}
	if ctx.Err() != nil {
		return result, ctx.Err()
	}
	if unreached != nil {
		w.cfg.Keeper.ReportGateway(true)
	}
	link, err := t.probePeer(ctx, s.PeerID, gateway)
	w.learn(func(k *knowledge) {
		if t.peer.MACs != nil {
			k.peer = t.peer
		}
	})
	advertised, forwards := w.greet(ctx)
	if ctx.Err() != nil {
		return result, ctx.Err()
	}
	unheard, peer := errors.Is(err, errUnheard), w.addrOf(s.PeerID)
	// Heartbeats that pass where probes do not show a filter. On a cable of their own they show
	// nothing: the owner's port may be the faulty one, and its peer must be able to replace it.
	ownCable := peer.IsValid() && !w.cfg.onLink(link, peer)
	filtered := unheard && !(ownCable && t.peer.Advertises)
	w.learn(func(k *knowledge) {
		if filtered && !advertised {
			k.unheard = err
		} else if err == nil || unheard {
			k.unheard = nil
		}
	})
	if unheard && !filtered {
		err = fmt.Errorf("clients on %s may not reach one of the nodes, so check both switch ports: %w", link, err)
	}
	result = pair.Preflight{Forwards: forwards, Remark: t.stranger, Guest: w.guestPort(gateway, t.peer)}
	result.FiltersARP = t.peer.MACs != nil && !t.peer.Probe || t.stranger != ""
	if slow {
		result.Remark = fmt.Sprintf("the gateway %s misses requests or is slow for this heartbeat_timeout, so the addresses may pause for %s when a node fails",
			gateway.Addr, goneAfter)
	}
	return result, cmp.Or(unreached, err)
}

// useGateway gives the loop another gateway, or the hardware address of the present one.
func (w *Watcher) useGateway(g Gateway) {
	w.learn(func(k *knowledge) {
		if replaced := k.gateway.Link != g.Link || k.gateway.Addr != g.Addr; replaced || g.mac != nil {
			k.gateway = g
			wait.Notify(w.wake)
		}
	})
}

// guestPort returns the port behind which the gateway is a guest of this machine, or "".
func (w *Watcher) guestPort(g Gateway, peer Heard) string {
	host, ok := w.cfg.Network.(Hypervisor)
	if !ok || g.mac == nil || peer.MACs == nil {
		return ""
	}
	port, err := host.GuestPort(g.mac, peer.MACs)
	w.debug("cannot tell whether the gateway is a guest", err)
	return port
}

// greet has the loop exchange advertisements with the peer. It reports whether the peer replied,
// and whether the gateway forwarded one.
func (w *Watcher) greet(ctx context.Context) (replied, forwarded bool) {
	began := w.cfg.Now()
	for try := 0; try < testTries && !(replied && forwarded); try++ {
		wait.Notify(w.hello)
		if wait.Sleep(ctx, testPause<<try) != nil {
			break
		}
		k := w.knowledge()
		replied, forwarded = k.ackedAt >= began, k.routedAt >= began
	}
	return replied, forwarded
}

// Try tests a setting that is not in force yet, as the preflight does. peer is the ID of the other node.
func (w *Watcher) Try(ctx context.Context, peer, setting string) error {
	gateway, err := w.cfg.gatewayOf(setting, w.targets())
	if err := cmp.Or(w.cfg.Obstacle(), err); err != nil {
		return err
	}
	t := w.newTest()
	defer t.wire.close()
	if !t.reaches(ctx, &gateway, gatewayTries, testEvery) {
		return t.unanswered(gateway)
	}
	_, err = t.probePeer(ctx, peer, gateway)
	return err
}

func (w *Watcher) owners() (out []Owner) {
	for _, id := range slices.Sorted(maps.Keys(w.cfg.Keeper.Vote().Groups())) {
		if owner := w.cfg.Owner(id); owner != nil {
			out = append(out, owner)
		}
	}
	return out
}

// targets returns the addresses of all groups. Those that this node does not own come first,
// because only they show whether the peer's answers arrive.
func (w *Watcher) targets() []Target {
	others, owned := w.targetsByRole()
	return append(others, owned...)
}

func (w *Watcher) targetsByRole() (others, owned []Target) {
	for _, owner := range w.owners() {
		if owner.Role().Owning {
			owned = append(owned, owner.Targets()...)
		} else {
			others = append(others, owner.Targets()...)
		}
	}
	return others, owned
}
