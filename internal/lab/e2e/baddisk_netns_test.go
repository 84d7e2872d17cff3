package e2e

import (
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A diskPair is a pair whose data directories are on file systems of their own.
type diskPair struct {
	*testPair
	// tiebreak is a mode, or "witness".
	tiebreak string
	voters   []*Node
}

// newDiskPair forms a pair that tracks the interface "backend". prepare gives a node its disk.
func newDiskPair(t *testing.T, tiebreak string, s pairSetup, prepare func(*testing.T, *Node)) diskPair {
	s.gateway, s.spare, s.instance = true, 1, "track_interface {\n backend\n }"
	p := diskPair{testPair: newPair(t, s), tiebreak: tiebreak}
	p.voters = []*Node{p.a, p.b}
	if tiebreak == "witness" {
		p.voters = append(p.voters, p.spare[0])
	}
	for _, n := range p.voters {
		file := get[[]byte](t)(os.ReadFile(n.Config))
		prepare(t, n)
		must(t, os.WriteFile(n.Config, file, 0o600))
		exec1(t, n.Host, "sh", "-ec", "ip link add backend up type veth peer server; ip link set server up")
	}
	p.form("lan")
	switch tiebreak {
	case "witness":
		p.joinNew(p.spare[0], p.a, "--witness")
	case "register":
		needRegisterDriver(t)
		run(t, p.a, "tiebreak", "set", p.fileRegister())
	case "owner", "off":
		run(t, p.a, "tiebreak", "set", tiebreak)
	}
	p.ready(p.a)
	return p
}

// ready waits until a node serves, and its peer could take over.
func (p diskPair) ready(owner *Node) {
	p.t.Helper()
	if p.tiebreak != "witness" && p.tiebreak != "off" {
		p.settled(p.tiebreak, owner)
		return
	}
	p.await(owner, "all voters", func(st api.Status) bool {
		unready := func(n api.Node) bool { return !n.Eligible && n.Role != "witness" }
		all := st.Cluster.Voters == len(p.voters) && st.Cluster.Reachable == len(p.voters)
		return all && servedBy(st, owner) && !slices.ContainsFunc(st.Nodes, unready)
	})
	p.serves(owner)
}

// gapOf returns the longest time for which a client got no answer during some steps, and the machine's longest stall.
func (p diskPair) gapOf(steps func()) (gap, stall time.Duration) {
	client := get[*netlab.Client](p.t)(p.Lab.Client(0).StartClient(netlab.ClientOptions{VIP: vip4, Interval: 5 * time.Millisecond, AnswerWithin: time.Second}))
	defer client.Stop()
	control := netlab.StartControl(0)
	defer control.Stop()
	time.Sleep(100 * time.Millisecond) // a gap counts from an answer
	steps()
	time.Sleep(time.Second) // until the last requests are overdue
	client.Stop()
	p.t.Logf("longest gap %v, longest stall %v", client.Gap(), control.Max())
	return client.Gap(), control.Max()
}

// keepFull fills a node's disk, and takes every block that becomes free, as a log would.
func keepFull(t *testing.T, n *Node) {
	ballast := get[*os.File](t)(os.OpenFile(fill(t, n), os.O_WRONLY|os.O_APPEND, 0))
	var filling sync.WaitGroup
	t.Cleanup(filling.Wait)
	filling.Go(func() {
		defer ballast.Close()
		for block := make([]byte, 1024); t.Context().Err() == nil; {
			if _, err := ballast.Write(block); err != nil {
				time.Sleep(20 * time.Millisecond)
			}
		}
	})
}

// workOnFullDisks moves the address an even number of times, and then restarts each node.
func (p diskPair) workOnFullDisks(moves int) {
	for _, n := range p.voters {
		keepFull(p.t, n)
	}
	for _, n := range p.voters {
		if st := p.warns(p.a, "the disk of "+n.Name+" is full"); st.Health.State != api.Degraded {
			p.t.Errorf("status says %s", st.Health)
		}
	}
	p.gapOf(func() {
		for i := range moves {
			to := p.voters[1-i%2]
			transferWhenEligible(p.t, to)
			p.serves(to)
		}
	})
	for _, n := range p.voters {
		p.ready(p.a)
		if p.stop(n); n == p.a && p.tiebreak != "off" {
			p.serves(p.b)
		}
		must(p.t, n.Start())
	}
	p.ready(p.a)
	if survivesLoss := p.tiebreak != "owner" && p.tiebreak != "off"; survivesLoss {
		must(p.t, p.a.Kill())
		p.serves(p.b)
	}
}

func TestPairWorksOnFullDisks(t *testing.T) {
	newDiskPair(t, "register", pairSetup{}, smallDisk).workOnFullDisks(10)
}
