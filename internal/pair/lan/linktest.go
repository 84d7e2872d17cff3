package lan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

// A Request names the address that a call of Listen is about.
type Request struct {
	Addr   netip.Addr `json:"addr"`
	Beacon Beacon     `json:"beacon,omitzero"`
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
	// Beacons is false in versions that return no Beacon.
	Beacons bool `json:"beacons,omitempty"`
}

// A test is one run of the questions and probes that a takeover needs.
type test struct {
	*Watcher
	wire *wire
	// limit is its share of the budget.
	limit int
	// abandon, if not nil, ends the test when a takeover may be due.
	abandon context.CancelFunc
	peer    Heard
	// stranger names a third machine that answers for an address, or is "".
	stranger string
	// unsent says why the last question to the gateway could not be sent, or is nil.
	unsent error
}

func (w *Watcher) newTest() *test {
	return &test{Watcher: w, wire: newWire(&w.cfg, nil), limit: testShare}
}

// takeoverMayBeDue reports whether some group misses its peer, and has no lease here.
func (w *Watcher) takeoverMayBeDue() bool {
	for _, g := range w.cfg.Keeper.Vote().Groups() {
		v := g.View()
		missesPeer, leased := v.Voter != "" && v.Quiet(), v.Backed || v.OnLAN
		if missesPeer && !leased {
			return !w.knowledge().unreached.IsValid()
		}
	}
	return false
}

// spend reports whether the test may send a frame. A takeover can need the whole budget.
func (t *test) spend() bool {
	switch {
	case !t.takeoverMayBeDue():
		return t.Watcher.spend(t.limit)
	case t.abandon != nil:
		t.abandon()
		return false
	}
	return t.Watcher.spend(takeoverShare)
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

// unanswered explains why reaches got no answer.
func (t *test) unanswered(g Gateway) error { return cmp.Or(t.unsent, silentError(g)) }

// reaches asks the gateway until it answers, and fills in its hardware address. Where a carrier is
// enough, it asks nothing.
func (t *test) reaches(ctx context.Context, g *Gateway, tries int, within time.Duration) bool {
	t.wire.gatewayAnswer(*g)
	for ; tries > 0 && g.Addr.IsValid() && t.await(ctx) == nil; tries-- {
		t.unsent = t.wire.askGateway(*g, nil)
		if t.hears(ctx, g, within) {
			return true
		}
	}
	return !g.Addr.IsValid()
}

// hears waits, and reports whether the gateway has answered meanwhile.
func (t *test) hears(ctx context.Context, g *Gateway, within time.Duration) bool {
	if wait.Sleep(ctx, within) != nil {
		return false
	}
	mac := t.wire.gatewayAnswer(*g)
	if mac != nil {
		g.mac = mac
	}
	return mac != nil
}

// keepsUp reports whether a gateway that has just answered does so twice in a row, in time for a lease.
func (t *test) keepsUp(ctx context.Context, g *Gateway) bool {
	within := min(testEvery, t.cfg.Node.Known().Heartbeat.Current/3)
	for try, answered := 0, true; try < gatewayTries && ctx.Err() == nil; try++ {
		before := answered
		answered = t.reaches(ctx, g, 1, within)
		if before && answered {
			return true
		}
		t.hears(ctx, g, testEvery-within) // a late answer must not count for the next question
	}
	return false
}

// probePeer tests each link and family by itself, and returns the first link that fails.
func (t *test) probePeer(ctx context.Context, peer string, g Gateway) (link string, err error) {
	for _, target := range perLink(t.targets()) {
		for range testTries {
			if err = t.probeOnce(ctx, peer, g, target); err == nil || errors.Is(err, ErrUndecided) {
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
// A beacon that returns makes up for a probe that port security drops.
func (t *test) probeOnce(ctx context.Context, peer string, g Gateway, target Target) error {
	if g.Link != target.Link {
		g = Gateway{Link: target.Link}
	}
	beacon := t.cfg.newBeacon(g)
	if err := t.wire.listenForTest(g); err != nil {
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
		askErr = t.call(listening, peer, PathListen, Request{target.Addr, beacon}, &heard)
	})
	for pause := 2 * testPause; probeErr == nil && wait.Sleep(listening, pause) == nil; pause = testEvery {
		if pause != testEvery || t.spend() {
			probeErr = t.wire.probe(target)
		}
		t.debug("cannot send a beacon", t.wire.sendBeacon(beacon.frame(outward), g, t.routedAddrOf(peer, g, t.peer)))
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
	if returned, _ := t.wire.gotBeacon(beacon.frame(back), g.Link); returned {
		return nil
	}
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

// Listen is the peer's side of a preflight. It returns as soon as the probe or the beacon has arrived.
func (w *Watcher) Listen(ctx context.Context, in Request) (Heard, error) {
	wait.Notify(w.wake) // an advertisement follows, perhaps on a link that is new
	wire := newWire(&w.cfg, nil)
	defer wire.close()
	targets := w.targets()
	at := slices.IndexFunc(targets, func(t Target) bool { return t.Addr == in.Addr })
	if at < 0 {
		return Heard{}, state.Refuse(state.CodeNotReady, "", "the peer has no working interface for %s", in.Addr)
	}
	g := Gateway{Link: targets[at].Link, Addr: in.Beacon.Gateway}
	if err := wire.listenForTest(g); err != nil {
		return Heard{}, err
	}
	answers := func() bool { return slices.ContainsFunc(w.owners(), func(o Owner) bool { return o.Answers(in.Addr) }) }
	out := Heard{Answers: answers(), Advertises: true, Beacons: true, Addr: cmp.Or(w.cfg.routedAddr(w.Gateway()), w.cfg.routedAddr(g))}
	beacon := false
	for round := 0; round < testRounds && !out.Probe && !beacon; round++ {
		if err := wait.Sleep(ctx, testPause); err != nil {
			return Heard{}, err
		}
		out.Probe = slices.ContainsFunc(wire.sightings(), func(f sighting) bool { return f.probe && !f.own && f.addr == in.Addr })
		beacon, g.mac = wire.gotBeacon(in.Beacon.frame(outward), g.Link)
	}
	if beacon {
		w.debug("cannot send a beacon", wire.sendBeacon(in.Beacon.frame(back), g, in.Beacon.From))
	}
	for _, l := range w.cfg.Links() {
		if len(l.MAC) == 6 {
			out.MACs = append(out.MACs, l.MAC.String())
		}
	}
	out.Answers = out.Answers && answers()
	return out, nil
}
