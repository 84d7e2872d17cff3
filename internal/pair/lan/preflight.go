package lan

import (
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
	"github.com/raftvip/raftvip/vip"
)

const (
	// A test waits for a frame for testRounds times testPause.
	testRounds, testPause = 25, 20 * time.Millisecond
	// testTries is how often the test with the peer must fail. The addresses may move during one.
	testTries = 3
	// undecidedRetry is the pause after a preflight without a result.
	undecidedRetry = time.Second
)

// ErrUndecided marks a preflight that could not be completed, and so says nothing about the LAN.
var ErrUndecided = errors.New("the LAN cannot be tested now")

// errUnheard marks the result that would let this node take the addresses from a live owner.
var errUnheard = errors.New("ARP or neighbour discovery does not pass between the nodes")

// A ListenRequest asks the peer to watch for this node's probe.
type ListenRequest struct {
	Addr netip.Addr `json:"addr"`
}

// Heard is the reply to a ListenRequest.
type Heard struct {
	// Probe is set if the probe arrived. Answers is set if the node answered for the address meanwhile.
	Probe   bool     `json:"probe"`
	Answers bool     `json:"answers"`
	MACs    []string `json:"macs"`
}

// keepTesting runs the preflight for each new pair, and then periodically.
func (w *Watcher) keepTesting(ctx context.Context) {
	var tested state.Pair
	var due <-chan time.Time
	for {
		changed := w.cfg.Keeper.Changed()
		if p := w.cfg.Keeper.Status().Pair; p.Tiebreak.Mode != state.TiebreakLAN {
			due = nil
		} else if p != tested {
			pause := pair.PreflightEvery
			if result := w.Preflight(ctx); !result.Done {
				pause = undecidedRetry
			} else if result.Fault != "" {
				pause = pair.PreflightRetry
			}
			tested, due = p, time.After(pause)
		}
		select {
		case <-changed:
		case <-w.lookUp:
			if _, err := w.findGateway(tested.Tiebreak.Gateway); err != nil && wait.Sleep(ctx, testRounds*testPause) != nil {
				return
			}
		case <-due:
			tested = state.Pair{}
		case <-ctx.Done():
			return
		}
	}
}

// findGateway looks up the gateway of the current pair, and makes the Watcher use it.
func (w *Watcher) findGateway(setting string) (Gateway, error) {
	gateway, err := w.lookUpGateway(setting)
	if err == nil {
		w.gateway.Store(&gateway)
	}
	return gateway, err
}

func (w *Watcher) lookUpGateway(setting string) (Gateway, error) {
	targets := targetsOf(w.addresses(), 1)
	if len(targets) == 0 {
		return Gateway{}, fmt.Errorf("%w: this node has no virtual address on a working interface", ErrUndecided)
	}
	return w.cfg.Network.Gateway(setting, targets)
}

// Preflight tests the LAN of the current pair, and reports the result to the Keeper. The result is
// zero if the test could not be completed.
func (w *Watcher) Preflight(ctx context.Context) pair.Preflight {
	p := w.cfg.Keeper.Status().Pair
	gateway, err := w.findGateway(p.Tiebreak.Gateway)
	if err == nil {
		err = w.test(ctx, gateway)
	}
	switch {
	case ctx.Err() != nil:
		return pair.Preflight{}
	case errors.Is(err, ErrUndecided):
		if !w.unheard.Load() && w.cfg.Keeper.Status().Own.Preflight.Fault != "" {
			w.cfg.Keeper.Report(p.Series, pair.Preflight{}) // the earlier fault was not found again
		}
		return pair.Preflight{}
	case err == nil || errors.Is(err, errUnheard):
		w.unheard.Store(err != nil)
	}
	result := pair.PreflightOf(0, err)
	w.cfg.Keeper.Report(p.Series, result)
	return result
}

// Try tests a setting that is not in force yet.
func (w *Watcher) Try(ctx context.Context, setting string) error {
	gateway, err := w.lookUpGateway(setting)
	if err != nil {
		return err
	}
	return w.test(ctx, gateway)
}

// Gateway returns the gateway that was last found, or the zero value.
func (w *Watcher) Gateway() Gateway {
	if g := w.gateway.Load(); g != nil {
		return *g
	}
	return Gateway{}
}

func (w *Watcher) test(ctx context.Context, gateway Gateway) (err error) {
	if err := w.cfg.Obstacle(); err != nil {
		return err
	}
	wire := w.cfg.Network.Open()
	defer wire.Close()
	if err := testGateway(ctx, wire, gateway); err != nil {
		return err
	}
	if s := w.cfg.Keeper.Status(); s.Active && s.Away { // the peer would take the probes for a takeover
		return fmt.Errorf("%w: the peer does not respond", ErrUndecided)
	}
	for _, t := range targetsOf(w.addresses(), 1) {
		for range testTries {
			if err = w.testPeer(ctx, wire, t); err == nil || errors.Is(err, ErrUndecided) {
				break
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func testGateway(ctx context.Context, wire Wire, g Gateway) error {
	for range testRounds {
		if err := errors.Join(wire.Ask(g), wait.Sleep(ctx, testPause)); err != nil || wire.Answered(g) {
			return err
		}
	}
	return fmt.Errorf("the gateway %s does not answer on %s", g.Addr, g.Link)
}

// testPeer probes for an address while the peer listens. An answer alone would prove nothing:
// hypervisors and some switches answer in the owner's name, even after its death.
func (w *Watcher) testPeer(ctx context.Context, wire Wire, t Target) error {
	if err := wire.Listen(t.Link); err != nil {
		return err
	}
	var heard Heard
	var askErr, probeErr error
	var asking sync.WaitGroup
	listening, done := context.WithCancel(ctx)
	asking.Go(func() {
		defer done()
		heard, askErr = w.cfg.AskPeer(listening, ListenRequest{t.Addr})
	})
	for probeErr == nil && wait.Sleep(listening, testPause) == nil {
		probeErr = wire.Probe(t)
	}
	asking.Wait()
	if probeErr != nil {
		return probeErr
	}
	if err := errors.Join(askErr, wait.Sleep(ctx, testPause)); err != nil {
		return fmt.Errorf("%w: %w", ErrUndecided, err)
	}
	return judge(t, heard, wire.Receive())
}

// judge evaluates the frames that this node received while the peer listened for its probes.
func judge(t Target, peer Heard, frames []Frame) error {
	answered, stranger := false, ""
	for _, f := range frames {
		switch {
		case f.Target != t || f.Probe:
		case slices.Contains(peer.MACs, f.MAC):
			answered = true
		case !f.Own:
			stranger = f.MAC
		}
	}
	switch {
	case !peer.Probe:
		return fmt.Errorf("%w: the peer did not receive a probe for %s from %s", errUnheard, t.Addr, t.Link)
	case peer.Answers && !answered:
		return fmt.Errorf("%w: the peer's answer for %s did not arrive on %s", errUnheard, t.Addr, t.Link)
	case stranger != "":
		return fmt.Errorf("%s, which is neither node, answers for %s on %s (proxy ARP or a duplicate address)", stranger, t.Addr, t.Link)
	}
	return nil
}

// Listen is the peer's side of a preflight. It returns as soon as the probe has arrived.
func (w *Watcher) Listen(ctx context.Context, in ListenRequest) (Heard, error) {
	wire := w.cfg.Network.Open()
	defer wire.Close()
	var serving Owner
	for _, owner := range w.owners() {
		addresses, _ := owner.Served()
		for _, a := range addresses {
			if t := targetOf(a); t.Addr == in.Addr {
				if err := wire.Listen(t.Link); err != nil {
					return Heard{}, err
				}
				serving = owner
			}
		}
	}
	if serving == nil {
		return Heard{}, state.Refuse(state.CodeNotReady, "", "the peer has no working interface for %s", in.Addr)
	}
	out := Heard{Answers: serving.Answers(in.Addr), MACs: w.cfg.Network.MACs()}
	for round := 0; round < testRounds && !out.Probe; round++ {
		if err := wait.Sleep(ctx, testPause); err != nil {
			return Heard{}, err
		}
		out.Probe = slices.ContainsFunc(wire.Receive(), func(f Frame) bool { return f.Probe && !f.Own && f.Addr == in.Addr })
	}
	out.Answers = out.Answers && serving.Answers(in.Addr)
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

// addresses returns the addresses of all groups. Those that this node does not own come first,
// because only they show whether the peer's answers arrive.
func (w *Watcher) addresses() []vip.Address {
	var others, owned []vip.Address
	for _, owner := range w.owners() {
		if addresses, owning := owner.Served(); owning {
			owned = append(owned, addresses...)
		} else {
			others = append(others, addresses...)
		}
	}
	return append(others, owned...)
}
