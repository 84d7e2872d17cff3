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
}

func (b *bench) Listen(string) error          { return nil }
func (b *bench) Probe(Target) error           { return b.send }
func (b *bench) Receive() []Frame             { return nil }
func (b *bench) Ask(Gateway) error            { return nil }
func (b *bench) Answered(Gateway) bool        { return true }
func (b *bench) Fit() bool                    { return true }
func (b *bench) Answers(netip.Addr) bool      { return b.answers }
func (b *bench) KeepOnLAN(time.Duration)      { b.leased = true }
func (b *bench) TakeOnLAN(time.Duration) bool { b.leased = true; return true }

func (b *bench) Served() ([]vip.Address, bool) {
	return []vip.Address{{Link: "eth0", Prefix: netip.MustParsePrefix("192.0.2.10/24")}}, b.owning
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
		b, now := &tt.bench, start
		b.view.Promise, b.view.Pace, b.view.Silence = timeout, timeout/3, timeout
		s := session{wire: b, Watcher: New(Config{
			Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return now }, Keeper: pair.NewKeeper(pair.Config{}),
			Owner: func(string) Owner { return b }, Obstacle: func() error { return b.obstacle },
		})}
		s.gateway.Store(&Gateway{})
		s.unheard.Store(b.unheard)
		for now < start+3*timeout {
			now += s.step([]watched{{"default", b, b.view}})
		}
		if b.leased != tt.want {
			t.Errorf("%s: a lease: %t", name, b.leased)
		}
	}
}
