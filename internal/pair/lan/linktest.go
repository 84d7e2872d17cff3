package lan

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"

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
	// Advertises and Beacons are always set, because 1.1.0 reads them. Addr is where the gateway can send advertisements.
	Advertises bool       `json:"advertises,omitempty"`
	Addr       netip.Addr `json:"addr,omitzero"`
	Beacons    bool       `json:"beacons,omitempty"`
	// Station is the node's on the link of the test.
	Station Station `json:"station,omitzero"`
}

// A test is one run of the questions and probes that a takeover needs.
type test struct {
	*Watcher
	wire *wire
	// limit is its share of the budget.
	limit int
	// abandon, if not nil, ends the test when the peer is overdue.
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

// withShare returns a test on the same sockets, with another share of the budget.
func (t *test) withShare(share int) *test {
	other := *t
	other.limit = share
	return &other
}

// urgency reports whether some group misses its peer, and whether such a group has no lease here.
func (w *Watcher) urgency() (missesPeer, mayTake bool) {
	if w.knowledge().unreached.IsValid() {
		return false, false // only a test makes this node fit again
	}
	for _, g := range w.cfg.Keeper.Vote().Groups() {
		if v := g.View(); v.Voter != "" && v.Quiet() {
			leased := v.Backed || v.OnLAN
			missesPeer, mayTake = true, mayTake || !leased
		}
	}
	return missesPeer, mayTake
}

// spend reports whether the test may send a frame. A lease can need all answers of the gateway, and a takeover the whole budget.
func (t *test) spend() bool {
	switch missesPeer, mayTake := t.urgency(); {
	case missesPeer && t.abandon != nil:
		t.abandon()
		return false
	case mayTake:
		return t.Watcher.spend(takeoverShare)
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

// probePeer tests each link and family by itself, and returns the first link that fails.
func (t *test) probePeer(ctx context.Context, peer string, g Gateway) (link string, err error) {
	for _, target := range perLink(t.targets()) {
		var station Station // the first try does without a unicast, which a firewall might log
		for range testTries {
			err = t.probeOnce(ctx, peer, g, target, station)
			if err == nil || errors.Is(err, ErrUndecided) {
				break
			}
			station = t.knowledge().stations.of(peer, target.Link)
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
func (t *test) probeOnce(ctx context.Context, peer string, g Gateway, target Target, station Station) error {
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
		t.debug("cannot send a beacon", t.wire.sendBeacon(beacon.frame(outward), g, t.routedAddrOf(peer, g, t.peer), station))
	}
	asking.Wait()
	if probeErr != nil {
		return probeErr
	}
	if err := errors.Join(askErr, wait.Sleep(ctx, testPause)); err != nil {
		return fmt.Errorf("%w: %w", ErrUndecided, err)
	}
	stranger, err := judge(target, heard, t.wire.neighborFrames())
	t.peer, t.stranger = heard, cmp.Or(stranger, t.stranger)
	t.learn(func(k *knowledge) { k.stations = k.stations.with(peer, target.Link, heard.Station) })
	if returned := len(t.wire.beaconSenders(beacon.frame(back), g.Link)) > 0; returned {
		return nil
	}
	if !heard.Probe && t.isRouted(peer, target.Link, heard.Station) {
		return RoutedPeerError{Peer: heard.Station.Addr, Link: target.Link}
	}
	return err
}

// isRouted reports whether a peer's own address for the clients, and its advertised one, are both outside the subnets of a link.
func (t *test) isRouted(peer, link string, at Station) bool {
	return at.Addr.IsGlobalUnicast() && !t.cfg.onLink(link, at.Addr) && !t.cfg.onLink(link, t.addrOf(peer))
}

// judge evaluates the frames that this node received while the peer listened for its probes.
func judge(t Target, peer Heard, frames []neighborFrame) (stranger string, err error) {
	answered, vrrpMayServe := false, t.Hybrid && !peer.Answers
	for _, f := range frames {
		switch {
		case !f.of(t) || f.probe:
		case slices.Contains(peer.MACs, f.mac):
			answered = true
		case !f.own && !vrrpMayServe:
			stranger = fmt.Sprintf("%s, which is neither node, answers for %s on %s (a keepalived, proxy ARP or a duplicate address)", f.mac, t.Addr, t.Link)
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
	out.Station = w.cfg.station(g.Link)
	var senders map[path]net.HardwareAddr
	for round := 0; round < testRounds && !out.Probe && len(senders) == 0; round++ {
		if err := wait.Sleep(ctx, testPause); err != nil {
			return Heard{}, err
		}
		out.Probe = slices.ContainsFunc(wire.neighborFrames(), func(f neighborFrame) bool { return f.probe && !f.own && f.addr == in.Addr })
		senders = wire.beaconSenders(in.Beacon.frame(outward), g.Link)
	}
	if len(senders) > 0 {
		var station Station
		if senders[byUnicast] != nil {
			station = in.Beacon.Station
		}
		g.mac = senders[byGateway]
		w.debug("cannot send a beacon", wire.sendBeacon(in.Beacon.frame(back), g, in.Beacon.From, station))
	}
	for _, l := range w.cfg.Links() {
		if len(l.MAC) == 6 {
			out.MACs = append(out.MACs, l.MAC.String())
		}
	}
	out.Answers = out.Answers && answers()
	return out, nil
}
