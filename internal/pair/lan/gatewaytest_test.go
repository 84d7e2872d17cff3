package lan

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// A scriptedGateway is a Network and its Socket. It answers a question if the script has "+" in its place, and all later ones.
type scriptedGateway struct {
	Network
	script         string
	answer, queued []byte
}

func (g *scriptedGateway) Listen(vip.Link, Kind, func()) (Socket, error) { return g, nil }
func (g *scriptedGateway) Close()                                        {}

func (g *scriptedGateway) Send([]byte) error {
	if g.script == "" || g.script[0] == '+' {
		g.queued = g.answer
	}
	g.script = g.script[min(1, len(g.script)):]
	return nil
}

func (g *scriptedGateway) Receive() (frame []byte) {
	frame, g.queued = g.queued, nil
	return frame
}

type usualNode struct{ Node }

func (usualNode) LastKnownState() *state.State {
	var s state.State
	s.Heartbeat.Current = timeout
	return &s
}

// A gateway that is not prompt is not polled, so the pair would not learn of its next outage.
func TestKnownOutageDoesNotMakeTheGatewaySlow(t *testing.T) {
	const missesMost = "--+----" // it returns for one question, and again for the last
	var ownOutage, peersOutage pair.Status
	ownOutage.Own.Preflight.Silent, peersOutage.Peer.Preflight.Silent = true, true
	for name, tt := range map[string]struct {
		before          pair.Status
		script          string
		wasPrompt, want bool
	}{
		"this node knew of an outage":     {ownOutage, missesMost, true, true},
		"its peer knew of an outage":      {peersOutage, missesMost, true, true},
		"no outage was known":             {pair.Status{}, missesMost, true, false},
		"it was slow before the outage":   {ownOutage, missesMost, false, false},
		"it is prompt since the outage":   {ownOutage, "", false, true},
		"it is prompt in a periodic test": {pair.Status{}, "", false, true},
	} {
		run := func(t *testing.T) {
			gateway, began := Gateway{Link: "eth0", Addr: netip.MustParseAddr("192.0.2.254")}, time.Now()
			link := vip.Link{Name: "eth0", Running: true, MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
			link.Addresses = []vip.KernelAddress{{Prefix: netip.MustParsePrefix("192.0.2.1/24")}}
			answer, err := neighbor.GratuitousARPReply(net.HardwareAddr{2, 0, 0, 0, 0, 254}, gateway.Addr)
			if err != nil {
				t.Fatal(err)
			}
			copy(answer, link.MAC)
			w := &Watcher{known: knowledge{prompt: tt.wasPrompt}, cfg: Config{
				Network: &scriptedGateway{script: tt.script, answer: answer}, Keeper: pair.NewKeeper(pair.Config{}), Node: usualNode{},
				Now:       func() time.Duration { return start + time.Since(began) },
				Links:     func() []vip.Link { return []vip.Link{link} },
				IsVirtual: func(netip.Addr) bool { return false },
			}}
			test := w.newTest()
			defer test.wire.close()
			_, err = test.testGateway(t.Context(), &gateway, tt.before)
			if got := w.knowledge().prompt; err != nil || got != tt.want {
				t.Errorf("prompt is %t (%v), want %t", got, err, tt.want)
			}
		}
		t.Run(name, func(t *testing.T) { testutil.Synctest(t, run) })
	}
}
