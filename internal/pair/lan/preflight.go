package lan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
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
	// PathListen and PathSuspect are where the members serve Listen and Suspect. CallWithin limits a call.
	PathListen, PathSuspect, CallWithin = "/peer/tiebreak-listen", "/peer/gateway-test", 2 * time.Second
	// undecidedRetry is the pause after a preflight without a result.
	undecidedRetry = time.Second
)

// ErrUndecided marks a preflight that could not be completed, and so says nothing about the LAN.
var ErrUndecided = errors.New("the LAN cannot be tested now")

// errUnheard marks the result that would let this node take the addresses from a live owner.
var errUnheard = errors.New("ARP or neighbour discovery does not pass between the nodes")

// A Request names the address that a call of Listen is about.
type Request struct {
	Addr netip.Addr `json:"addr"`
}

// Heard is the reply of Listen.
type Heard struct {
	// Probe is set if the probe arrived. Answers is set if the node answered for the address meanwhile.
	Probe   bool     `json:"probe"`
	Answers bool     `json:"answers"`
	MACs    []string `json:"macs"`
	// Advertises is false in versions without advertisements. Addr is where the gateway can send them.
	Advertises bool       `json:"advertises,omitempty"`
	Addr       netip.Addr `json:"addr,omitzero"`
}

// keepTesting runs the preflight for each new pair, when the peer has restarted or has news of the
// gateway, when a link with addresses has failed or returned, and periodically.
func (w *Watcher) keepTesting(ctx context.Context) {
	var tested pair.Status
	var links []string
	var due <-chan time.Time
	rewired := make(wait.Token, 1)
	w.cfg.Changed.Subscribe(rewired)
	for {
		changed, s := w.cfg.Keeper.Changed(), w.cfg.Keeper.Status()
		if s.Pair.Tiebreak.Mode != state.TiebreakLAN {
			due = nil
		} else if now := w.runningLinks(); !slices.Equal(now, links) || s.Pair != tested.Pair || s.PeerProcess != tested.PeerProcess || s.Peer.Preflight.Silent != tested.Peer.Preflight.Silent {
			pause := pair.PreflightEvery
			if result := w.Preflight(ctx); !result.Done || s.Away { // no frame is sent while the peer is away
				pause = undecidedRetry
			} else if result.Fault != "" {
				pause = pair.PreflightRetry
			}
			tested, links, due = s, now, time.After(pause)
		}
		select {
		case <-changed:
		case <-rewired:
		case <-due:
			tested = pair.Status{}
		case <-ctx.Done():
			return
		}
	}
}

// runningLinks returns the links that have addresses and a carrier.
func (w *Watcher) runningLinks() (names []string) {
	targets := w.targets()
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
	s := w.cfg.Keeper.Status()
	result, err := w.preflight(ctx, s)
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
	return result
}

func (w *Watcher) preflight(ctx context.Context, s pair.Status) (result pair.Preflight, err error) {
	gateway, unreached := w.cfg.gatewayOf(s.Pair.Tiebreak.Gateway, w.targets())
	use := func(k *knowledge) {
		if gateway.mac != nil || unreached == nil && (k.gateway.Link != gateway.Link || k.gateway.Addr != gateway.Addr) {
			k.gateway = gateway
			wait.Notify(w.wake)
		}
	}
	w.learn(use)
	if err := w.cfg.Obstacle(); err != nil || errors.Is(unreached, ErrUndecided) {
		return result, cmp.Or(err, unreached)
	}
	if s.Active && s.Away { // the loop asks the gateway, and the peer would take probes for a takeover
		if unreached == nil && w.knowledge().silent {
			unreached = silentError(gateway)
		}
		result.Silent = unreached != nil && s.Own.Preflight.Silent
		return result, cmp.Or(unreached, fmt.Errorf("%w: the peer does not respond", ErrUndecided))
	}
	// The other tests take a second. Until a new process of the peer has replied, a takeover needs the slow probes.
	wait.Notify(w.hello)
	t := w.newTest()
	defer t.wire.close()
	steady := unreached != nil || t.askGateway(ctx, &gateway, 2, 2*testTries, testEvery) == 2
	if w.learn(use); !steady && gateway.mac == nil {
		unreached = silentError(gateway)
	}
	link, err := t.probePeer(ctx)
	advertised, forwards := w.greet(ctx)
	if advertised && errors.Is(err, errUnheard) {
		err = nil
	}
	w.learn(func(k *knowledge) {
		if t.peer.MACs != nil {
			k.peer = t.peer
		}
		// Heartbeats that pass where probes do not show a filter. On a cable of their own they show
		// nothing: the owner's port may be the faulty one, and its peer must be able to replace it.
		peer := w.addrOf(s.PeerID)
		if errors.Is(err, errUnheard) && (!t.peer.Advertises || !peer.IsValid() || w.cfg.onLink(link, peer)) {
			k.unheard = err
		} else if err == nil || errors.Is(err, errUnheard) {
			k.unheard = nil
		}
	})
	result = pair.Preflight{Silent: unreached != nil, Forwards: forwards, Remark: t.stranger}
	if !steady && !forwards && unreached == nil {
		result.Remark = fmt.Sprintf("the gateway %s misses requests, so the addresses may pause for %s when a node fails", gateway.Addr, goneAfter)
	}
	return result, cmp.Or(unreached, err)
}

// greet has the loop exchange advertisements with the peer. It reports whether the peer replied,
// and whether the gateway forwarded one.
func (w *Watcher) greet(ctx context.Context) (replied, forwarded bool) {
	began := w.cfg.Now()
	for try := 0; try < testTries && !(replied && forwarded); try++ {
		if wait.Notify(w.hello); wait.Sleep(ctx, testPause<<try) != nil {
			break
		}
		k := w.knowledge()
		replied, forwarded = k.ackedAt >= began, k.routedAt >= began
	}
	return replied, forwarded
}

// Try tests a setting that is not in force yet.
func (w *Watcher) Try(ctx context.Context, setting string) error {
	gateway, err := w.cfg.gatewayOf(setting, w.targets())
	if err := cmp.Or(w.cfg.Obstacle(), err); err != nil {
		return err
	}
	t := w.newTest()
	defer t.wire.close()
	if t.askGateway(ctx, &gateway, 1, testTries, testEvery) == 0 {
		return silentError(gateway)
	}
	_, err = t.probePeer(ctx)
	return err
}

// A test is one run of the questions and probes that a takeover needs.
type test struct {
	*Watcher
	wire *wire
	// limit is its share of the budget.
	limit int
	peer  Heard
	// stranger names a third machine that answers for an address, or is "".
	stranger string
}

func (w *Watcher) newTest() *test {
	return &test{Watcher: w, wire: newWire(&w.cfg, nil), limit: spareARP - 1}
}

// spend reports whether the test may send a frame. It leaves nearly all frames to a takeover that may be due.
func (t *test) spend() bool {
	for _, g := range t.cfg.Keeper.Vote().Groups() {
		if v := g.View(); v.Voter != "" && v.Quiet() && !v.Backed && !v.OnLAN && !t.knowledge().unreached.IsValid() {
			return t.Watcher.spend(min(t.limit, spareARP-2))
		}
	}
	return t.Watcher.spend(t.limit)
}

// await waits until a frame leaves room for a takeover in the budget.
func (t *test) await(ctx context.Context) error {
	for ctx.Err() == nil && !t.spend() {
		_ = wait.Sleep(ctx, testPause)
	}
	return ctx.Err()
}

func silentError(g Gateway) error {
	return fmt.Errorf("the gateway %s does not answer on %s", g.Addr, g.Link)
}

// askGateway fills in the gateway's hardware address. It asks until it has the wanted number of
// answers in a row, and returns how many it has. Where a carrier is enough, it asks nothing.
func (t *test) askGateway(ctx context.Context, g *Gateway, want, tries int, every time.Duration) (inRow int) {
	t.wire.gatewayAnswer(*g)
	for try := 0; try < tries && inRow < want; try++ {
		if inRow++; !g.Addr.IsValid() {
			continue
		}
		if t.await(ctx) != nil {
			return 0
		}
		t.debug("cannot ask the gateway", cmp.Or(t.wire.askGateway(*g, nil), wait.Sleep(ctx, every)))
		if mac := t.wire.gatewayAnswer(*g); mac != nil {
			g.mac = mac
		} else {
			inRow = 0
		}
	}
	return inRow
}

// probePeer tests each link and family, and returns the first link that fails.
func (t *test) probePeer(ctx context.Context) (link string, err error) {
	for _, target := range perLink(t.targets()) {
		for range testTries {
			if err = t.probeOnce(ctx, target); err == nil || errors.Is(err, ErrUndecided) {
				break
			}
		}
		if err != nil {
			return target.Link, err
		}
	}
	return "", nil
}

// probeOnce probes for an address while the peer listens. An answer alone would prove nothing:
// hypervisors and some switches answer in the owner's name, even after its death.
func (t *test) probeOnce(ctx context.Context, target Target) error {
	if _, err := t.wire.listen(target.Link, Tap); err != nil {
		return err
	}
	if err := t.await(ctx); err != nil {
		return err
	}
	var heard Heard
	var askErr, probeErr error
	var asking sync.WaitGroup
	listening, done := context.WithCancel(ctx)
	asking.Go(func() {
		defer done()
		askErr = t.call(listening, t.cfg.Keeper.Status().PeerID, PathListen, Request{target.Addr}, &heard)
	})
	for pause := 2 * testPause; probeErr == nil && wait.Sleep(listening, pause) == nil; pause = testEvery {
		if pause != testEvery || t.spend() {
			probeErr = t.wire.probe(target)
		}
	}
	asking.Wait()
	if probeErr != nil {
		return probeErr
	}
	if err := errors.Join(askErr, wait.Sleep(ctx, testPause)); err != nil {
		return fmt.Errorf("%w: %w", ErrUndecided, err)
	}
	stranger, err := judge(target, heard, t.wire.sightings())
	t.peer, t.stranger = heard, cmp.Or(stranger, t.stranger)
	return err
}

// judge evaluates the frames that this node received while the peer listened for its probes.
func judge(t Target, peer Heard, frames []sighting) (stranger string, err error) {
	answered := false
	for _, f := range frames {
		switch {
		case !f.of(t) || f.probe:
		case slices.Contains(peer.MACs, f.mac):
			answered = true
		case !f.own:
			stranger = fmt.Sprintf("%s, which is neither node, answers for %s on %s (proxy ARP or a duplicate address)", f.mac, t.Addr, t.Link)
		}
	}
	switch {
	case !peer.Probe:
		err = fmt.Errorf("%w: the peer did not receive a probe for %s from %s", errUnheard, t.Addr, t.Link)
	case peer.Answers && !answered:
		err = fmt.Errorf("%w: the peer's answer for %s did not arrive on %s", errUnheard, t.Addr, t.Link)
	}
	return stranger, err
}

// Listen is the peer's side of a preflight. It returns as soon as the probe has arrived.
func (w *Watcher) Listen(ctx context.Context, in Request) (Heard, error) {
	wait.Notify(w.wake) // an advertisement follows, perhaps on a link that is new
	wire := newWire(&w.cfg, nil)
	defer wire.close()
	targets := w.targets()
	at := slices.IndexFunc(targets, func(t Target) bool { return t.Addr == in.Addr })
	if at < 0 {
		return Heard{}, state.Refuse(state.CodeNotReady, "", "the peer has no working interface for %s", in.Addr)
	}
	if _, err := wire.listen(targets[at].Link, Tap); err != nil {
		return Heard{}, err
	}
	answers := func() bool { return slices.ContainsFunc(w.owners(), func(o Owner) bool { return o.Answers(in.Addr) }) }
	out := Heard{Answers: answers(), Advertises: true, Addr: w.cfg.routedAddr(w.Gateway())}
	for round := 0; round < testRounds && !out.Probe; round++ {
		if err := wait.Sleep(ctx, testPause); err != nil {
			return Heard{}, err
		}
		out.Probe = slices.ContainsFunc(wire.sightings(), func(f sighting) bool { return f.probe && !f.own && f.addr == in.Addr })
	}
	for _, l := range w.cfg.Links() {
		if len(l.MAC) == 6 {
			out.MACs = append(out.MACs, l.MAC.String())
		}
	}
	out.Answers = out.Answers && answers()
	return out, nil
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
	var others, owned []Target
	for _, owner := range w.owners() {
		if owner.Role().Owning {
			owned = append(owned, owner.Targets()...)
		} else {
			others = append(others, owner.Targets()...)
		}
	}
	return append(others, owned...)
}
