//go:build nightly

package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	echoPort        = 7
	switchedTimeout = 300 * time.Millisecond
)

// A switchedPair has the default timeout, and an echo server on each node.
type switchedPair struct{ *testPair }

// A cabling says whether the heartbeats have a card of their own, and whether a file tracks the clients' card.
type cabling struct{ twoCards, tracked bool }

func (c cabling) String() string { return fmt.Sprintf("twoCards=%v,tracked=%v", c.twoCards, c.tracked) }

var cablings = []cabling{{false, false}, {false, true}, {true, false}, {true, true}}

func newSwitchedPair(t *testing.T, c cabling, by manager) switchedPair {
	p := switchedPair{newPair(t, pairSetup{gateway: true, cable: c.twoCards, serial: true, timeout: switchedTimeout})}
	advertised := map[bool]netlab.Network{false: netlab.Front, true: netlab.Peer}[c.twoCards]
	for _, n := range p.Nodes {
		if by == byPrevious {
			n.binary = get[string](t)(previousRelease())
		}
		if !c.tracked {
			get[string](t)(n.WriteFile("raftvip.conf", fmt.Sprintf("raft {\n advertise %s\n}\n", n.Host.Addr4(advertised))))
		}
		p.echoOn(n)
	}
	var addresses []string
	if !c.tracked {
		addresses = []string{"--vip", vip4.String() + "/24"}
	}
	must(t, p.Begin(bounded(t, time.Minute), addresses...))
	p.settled("lan", p.a)
	return p
}

func (p switchedPair) echoOn(n *Node) {
	var l net.Listener
	must(p.t, n.Host.Do(func() (err error) { l, err = net.Listen("tcp4", fmt.Sprint(":", echoPort)); return err }))
	var serving sync.WaitGroup
	serving.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			serving.Go(func() {
				defer c.Close()
				defer context.AfterFunc(p.t.Context(), func() { c.Close() })()
				_, _ = io.Copy(c, c) // the client judges the connection
			})
		}
	})
	p.t.Cleanup(func() { l.Close(); serving.Wait() })
}

// talkDuring keeps one connection busy during an event, and for a second after its next reply.
func (p switchedPair) talkDuring(event func()) error {
	var c net.Conn
	must(p.t, p.Lab.Client(0).Do(func() (err error) {
		c, err = net.DialTimeout("tcp4", netip.AddrPortFrom(vip4, echoPort).String(), 5*time.Second)
		return err
	}))
	defer c.Close()
	must(p.t, c.SetDeadline(time.Now().Add(time.Minute)))
	over, result := make(chan struct{}), make(chan error, 1)
	go func() {
		var err error
		for left := 20; err == nil && left > 0; time.Sleep(50 * time.Millisecond) {
			if _, err = c.Write([]byte{1}); err == nil {
				_, err = c.Read(make([]byte, 1))
			}
			select {
			case <-over:
				left--
			default:
			}
		}
		result <- err
	}()
	time.Sleep(200 * time.Millisecond)
	event()
	close(over)
	return <-result
}

// restartSwitch gives the standby its port back 2 s before the owner.
func (p switchedPair) restartSwitch() {
	for _, n := range p.Nodes {
		must(p.t, p.Lab.LinkDown(n.Host, netlab.Front))
	}
	time.Sleep(5 * time.Second)
	must(p.t, p.Lab.LinkUp(p.b.Host, netlab.Front))
	time.Sleep(2 * time.Second)
	must(p.t, p.Lab.LinkUp(p.a.Host, netlab.Front))
	time.Sleep(2 * time.Second)
}

// cableCosts returns for how long a client gets no answer when the owner's cable is pulled. It is the best of three,
// because the kernel reports a carrier up to 1 s late if any other link of the test's machine has just changed.
func (p switchedPair) cableCosts() time.Duration {
	var gaps []time.Duration
	for range 3 {
		p.await(p.a, "health", func(st api.Status) bool { return st.Health.State == api.Healthy })
		run(p.t, p.a, "transfer", p.a.Name)
		p.settled("lan", p.a)
		client := get[*netlab.Client](p.t)(p.Lab.Client(0).StartClient(netlab.ClientOptions{VIP: vip4}))
		time.Sleep(time.Second)
		must(p.t, p.Lab.LinkDown(p.a.Host, netlab.Front))
		p.serves(p.b)
		time.Sleep(time.Second)
		client.Stop()
		gaps = append(gaps, client.Gap())
		must(p.t, p.Lab.LinkUp(p.a.Host, netlab.Front))
		time.Sleep(2 * time.Second)
	}
	p.t.Logf("the cable took %v", gaps)
	return slices.Min(gaps)
}

// The previous release is the control for the cost of a cable.
func TestCardsConnectionOutlastsTheSwitchAndACableCostsNoMore(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	buildFor(t, byPrevious)
	for _, c := range cablings {
		var before time.Duration
		for _, by := range []manager{byPrevious, byRaftvip} {
			t.Run(fmt.Sprint(c, ",", by), func(t *testing.T) {
				p := newSwitchedPair(t, c, by)
				err := p.talkDuring(p.restartSwitch)
				t.Logf("the connection ended with: %v", err)
				if err != nil && by == byRaftvip {
					t.Errorf("the restart of the switch has ended the connection:\n%s", run(t, p.a, "history"))
				}
				control := netlab.StartControl(0)
				defer control.Stop()
				if cost := p.cableCosts(); by == byPrevious {
					before = cost
				} else {
					within(t, "the cable", cost, before+150*time.Millisecond, control.Max())
				}
			})
		}
	}
}
