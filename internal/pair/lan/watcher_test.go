package lan

import (
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/vip"
)

// A bench is the wire, the owner and the group of a session. Only the gateway answers on its LAN.
type bench struct {
	Wire
	Owner
	pair.Group
	view            pair.View
	owning, answers bool
	unheard         bool
	obstacle, send  error
	leased          bool
	now             time.Duration
	probes          []time.Duration
	frames          []Frame
	announced       bool
}

func (b *bench) Listen(string) error          { return nil }
func (b *bench) Probe(Target) error           { b.probes = append(b.probes, b.now); return b.send }
func (b *bench) Receive() []Frame             { return b.frames }
func (b *bench) Announce(string)              { b.announced = true }
func (b *bench) Ask(Gateway) error            { return nil }
func (b *bench) Answered(Gateway) bool        { return true }
func (b *bench) Fit() bool                    { return true }
func (b *bench) Answers(netip.Addr) bool      { return b.answers }
func (b *bench) KeepOnLAN(time.Duration)      { b.leased = true }
func (b *bench) TakeOnLAN(time.Duration) bool { b.leased = true; return true }

func (b *bench) Served() ([]vip.Address, bool) {
	return []vip.Address{{Link: "eth0", Prefix: netip.MustParsePrefix("192.0.2.10/24")}}, b.owning
}

func (b *bench) run() {
	b.now = start
	b.view.Promise, b.view.Pace = timeout, timeout/3
	s := session{wire: b, Watcher: New(Config{
		Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return b.now }, Keeper: pair.NewKeeper(pair.Config{}),
		Owner: func(string) Owner { return b }, Obstacle: func() error { return b.obstacle },
	})}
	s.gateway.Store(&Gateway{})
	s.unheard.Store(b.unheard)
	for b.now < start+6*timeout {
		b.now += s.step([]watched{{"default", b, b.view}})
	}
}

func TestWhenSilenceGivesALease(t *testing.T) {
	for name, tt := range map[string]struct {
		bench bench
		want  bool
	}{
		"a standby":                           {bench{}, true},
		"the last preflight lost a probe":     {bench{unheard: true}, false},
		"ARP does not deliver the address":    {bench{obstacle: errors.ErrUnsupported}, false},
		"no probe can be sent":                {bench{send: errors.ErrUnsupported}, false},
		"an owner":                            {bench{view: pair.View{OnLAN: true}, owning: true, answers: true}, true},
		"an owner whose addresses are not up": {bench{view: pair.View{OnLAN: true}, owning: true}, false},
	} {
		if tt.bench.run(); tt.bench.leased != tt.want {
			t.Errorf("%s: a lease: %t", name, tt.bench.leased)
		}
	}
}

func TestNodeThatCannotServeLetsItsPeerTry(t *testing.T) {
	for name, b := range map[string]*bench{"a probe fails": {send: errors.ErrUnsupported}, "the lease stays unused": {}} {
		b.run()
		var longest time.Duration
		for i := 1; i < len(b.probes); i++ {
			longest = max(longest, b.probes[i]-b.probes[i-1])
		}
		if longest < timeout+2*tick {
			t.Errorf("%s: the probes pause for at most %v", name, longest)
		}
	}
}

// The peer yields on the answer to its probe, and may back this owner before the probe is read.
func TestOwnerAnnouncesAfterThePeerHasYielded(t *testing.T) {
	probe := Frame{Target: Target{"eth0", netip.MustParseAddr("192.0.2.10")}, Probe: true}
	b := bench{view: pair.View{Backed: true, OnLAN: true}, owning: true, frames: []Frame{probe}}
	if b.run(); !b.announced {
		t.Error("the clients keep the peer's MAC address")
	}
}
