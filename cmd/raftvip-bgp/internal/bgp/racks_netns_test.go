//go:build nightly

package bgp

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRacksWithdrawADeadOwnersRoute measures how long a dead owner's route attracts packets when each node's switch has an
// AS of its own, so that the spine never sees the MED.
func TestRacksWithdrawADeadOwnersRoute(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	for name, bfd := range map[string]*message.BFD{"hold time": nil, "BFD": {Interval: 300 * time.Millisecond, Multiplier: 3}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t)
			spine := "router bgp 65000\n no bgp ebgp-requires-policy\n bgp bestpath as-path multipath-relax\n"
			var nodes []*speaking
			for i := range l.Nodes() {
				nodes = append(nodes, l.startRack(i, bfd))
				spine += fmt.Sprintf(" neighbor %v remote-as external\n neighbor %[1]v timers connect 1\n", l.rack(i).Addr4(netlab.Front))
			}
			_, err := l.StartFRR(l.router, "bgpd", spine)
			l.must(err)
			nodes[0].own(1)
			l.spineUses(0)
			var took []time.Duration
			for trial := range 10 {
				old, next := trial%2, 1-trial%2
				// Wait for BFD, and meet the keepalives in another phase each time.
				time.Sleep(bfdGrace + time.Second + time.Duration(trial)*300*time.Millisecond)
				nodes[old].up()
				nodes[next].up()
				l.must(l.CutBoth(l.Node(old), l.rack(old)))
				cut := time.Now()
				nodes[next].own(uint64(trial + 2))
				if bfd == nil {
					l.spineUses(0, 1) // the newer epoch does not win
				}
				l.spineUses(next)
				took = append(took, time.Since(cut).Round(10*time.Millisecond))
				l.allBy(l.Node(next))
				nodes[old].ask(request(message.Release, uint64(trial+1)))
				l.must(l.Heal())
			}
			slices.Sort(took)
			t.Logf("the spine used the dead route for %v", took)
		})
	}
}

func (l *lab) rack(i int) *netlab.Host { return l.Client(2 + i) }

// startRack starts a node and its switch.
func (l *lab) startRack(i int, bfd *message.BFD) *speaking {
	s, node := l.settings(), l.Node(i).Addr4(netlab.Front)
	s.HoldTime, s.Linger = 9*time.Second, 0
	s.Neighbors = []message.Neighbor{{Address: l.rack(i).Addr4(netlab.Front), Port: 179, RemoteAS: uint32(65101 + i), BFD: bfd}}
	l.exec(l.rack(i), "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.all.send_redirects=0", "net.ipv4.conf.eth0.send_redirects=0")
	text := fmt.Sprintf("router bgp %d\n no bgp ebgp-requires-policy\n neighbor %v remote-as external\n neighbor %[2]v passive\n", 65101+i, node)
	if bfd != nil {
		text += fmt.Sprintf(" neighbor %v bfd\n", node)
	}
	text += fmt.Sprintf(" neighbor %v remote-as external\n neighbor %[1]v next-hop-self\n", l.router.Addr4(netlab.Front))
	_, err := l.StartFRR(l.rack(i), "bgpd", text)
	l.must(cmp.Or(err, l.StartBFD(l.rack(i))))
	return l.start(l.Node(i), s)
}

// spineUses waits until the spine's kernel routes the address to exactly these racks.
func (l *lab) spineUses(racks ...int) {
	l.Helper()
	netlab.MustWait(l, 30*time.Second, fmt.Sprint("a route to the racks ", racks), func() error {
		out := l.exec(l.router, "ip", "route", "show", vip.String())
		for i := range l.Nodes() {
			if strings.Contains(out, l.rack(i).Addr4(netlab.Front).String()+" ") != slices.Contains(racks, i) {
				return errors.New(out)
			}
		}
		return nil
	})
}
