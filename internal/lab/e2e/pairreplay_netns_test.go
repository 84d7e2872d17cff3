//go:build nightly

package e2e

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/lab/differential"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestSimulatedPairsBehaveAsRealOnes replays sequences of internal/lab/differential with real daemons and
// with keepalived. After each event, a client must reach as many owners as in the simulation.
func TestSimulatedPairsBehaveAsRealOnes(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	for _, text := range []string{
		"one LAN: n1 loses power; the gateway fails",
		"one LAN: n2 is stopped; the gateway fails",
		"one LAN: the gateway fails; n2 loses power; the gateway returns",
		"one LAN: the ports are isolated; n1 loses power",
		"one LAN: the daemons' port is blocked; n1 loses its carrier; n1 regains its carrier",
		"one LAN: the port of n1 is blocked; n2 is stopped",
		"one LAN: n2 is stopped; the port of n1 is blocked; n2 is started",
		"no forwarding: the ports are isolated; the ports are joined",
		"no forwarding: the peer does not hear n2; the peer hears n2; the peer does not hear n1",
		"own cable: the port of n2 is blocked; the port of n2 forwards; the port of n1 is blocked",
		"own cable: the gateway fails; the port of n2 is blocked; the gateway returns",
		"no gateway: the peer does not hear n1; the peer hears n1; n1 loses power",
	} {
		s, err := differential.Parse(text)
		must(t, err)
		finding, want := differential.Play(t, s)
		if finding != nil {
			t.Errorf("%v: %v", s, finding)
			continue
		}
		t.Run(text, func(t *testing.T) {
			sides := []*replaySide{raftvipSide(t, s.Layout()), keepalivedSide(t)}
			for i, words := range s.Steps() {
				for _, side := range sides {
					side.apply(t, words, s.Preferred())
				}
				time.Sleep(6 * pairTimeout)
				got := differential.Outcome{Raftvip: sides[0].reached(t), VRRP: sides[1].reached(t)}
				if t.Logf("%s: %+v", words, got); got != want[i] {
					t.Errorf("after %q, the simulation has %+v", words, want[i])
				}
			}
		})
	}
}

// A replaySide is a lab with one of the two programs. Node 0 has the higher priority.
type replaySide struct {
	lab               *netlab.Lab
	start, stop, kill func(node int)
	blockDaemons      func()
	// blocked is the name of a host that only the observer still reaches.
	blocked string
}

func raftvipSide(t *testing.T, layout string) *replaySide {
	gateway := layout != "no gateway"
	p := newPair(t, pairSetup{gateway: gateway, forwards: gateway && layout != "no forwarding", cable: layout == "own cable", unjudged: true})
	p.form("lan")
	return &replaySide{
		lab: p.Lab, blockDaemons: func() { p.blockPort() }, stop: func(node int) { p.stop(p.Nodes[node]) },
		start: func(node int) { must(t, p.Nodes[node].Start()) }, kill: func(node int) { must(t, p.Nodes[node].Kill()) },
	}
}

func keepalivedSide(t *testing.T) *replaySide {
	lab := netlab.ForTest(t, netlab.Options{Nodes: 2})
	var procs [2]*netlab.Proc
	side := &replaySide{
		lab: lab, blockDaemons: func() {},
		start: func(node int) {
			procs[node] = get[*netlab.Proc](t)(lab.StartKeepalived(lab.Node(node), pairInstance(1, node, "version 3\n advert_int 0.3", vip4)))
		},
		stop: func(node int) {
			must(t, procs[node].Term())
			get[int](t)(procs[node].Wait(30 * time.Second))
		},
		kill: func(node int) { must(t, procs[node].SignalTree(syscall.SIGKILL)) },
	}
	side.start(0)
	get[*netlab.Host](t)(lab.WaitOwner(bounded(t, 30*time.Second), vip4, lab.Node(0)))
	side.start(1)
	time.Sleep(2 * pairTimeout)
	return side
}

// apply causes an event of the simulation, in which the node with the higher priority is called preferred.
func (s *replaySide) apply(t *testing.T, words, preferred string) {
	node := 1
	if strings.Contains(words, preferred) {
		node = 0
	}
	lab, host, peer := s.lab, s.lab.Node(node), s.lab.Node(1-node)
	switch strings.NewReplacer("n1", "N", "n2", "N").Replace(words) {
	case "N loses power":
		must(t, lab.LinkDown(host))
		s.kill(node)
	case "N is stopped":
		s.stop(node)
	case "N is started":
		s.start(node)
	case "N loses its carrier":
		must(t, lab.LinkDown(host, netlab.Front))
	case "N regains its carrier":
		must(t, lab.LinkUp(host, netlab.Front))
	case "the port of N is blocked":
		s.blocked = host.Name()
		must(t, lab.Isolate(host, netlab.Front))
	case "the port of N forwards", "the ports are joined", "the peer hears N":
		s.blocked = ""
		must(t, lab.Heal())
	case "the ports are isolated":
		must(t, lab.CutBoth(host, peer, netlab.Front))
	case "the peer does not hear N":
		must(t, lab.Cut(host, peer, netlab.Front))
	case "the daemons' port is blocked":
		s.blockDaemons()
	case "the gateway fails":
		must(t, lab.LinkDown(lab.Client(0)))
	case "the gateway returns":
		must(t, lab.LinkUp(lab.Client(0)))
	default:
		t.Fatalf("the lab cannot cause %q", words)
	}
}

// reached counts the owners that a client reaches.
func (s *replaySide) reached(t *testing.T) int {
	return len(slices.DeleteFunc(get[[]string](t)(s.lab.Owners(vip4)), func(name string) bool { return name == s.blocked }))
}
