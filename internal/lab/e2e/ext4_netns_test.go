//go:build nightly

package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"
)

var atDefaultTimeout = pairSetup{timeout: 300 * time.Millisecond}

func TestExt4Full(t *testing.T) {
	for _, tiebreak := range []string{"lan", "register", "witness", "owner", "off"} {
		t.Run(tiebreak, func(t *testing.T) { newDiskPair(t, tiebreak, pairSetup{}, blockDisk).workOnFullDisks(100) })
	}
}

// Unlike ext4, a full XFS cannot create an empty file.
func TestXFSFull(t *testing.T) {
	smallest := func(t *testing.T, n *Node) {
		loopDisk(t, n, "xfs", "300M")
		n.Socket = n.Dir + ".sock" // as in /run, it is not on that disk
	}
	for _, tiebreak := range []string{"lan", "register", "witness"} {
		t.Run(tiebreak, func(t *testing.T) { newDiskPair(t, tiebreak, pairSetup{}, smallest).workOnFullDisks(10) })
	}
}

func TestExt4Frozen(t *testing.T) {
	for _, tiebreak := range []string{"lan", "register", "witness"} {
		for _, pending := range []bool{true, false} {
			for _, cause := range []string{"check", "stop", "transfer"} {
				t.Run(fmt.Sprintf("%s,%s,pending=%t", tiebreak, cause, pending), func(t *testing.T) {
					newDiskPair(t, tiebreak, atDefaultTimeout, blockDisk).leaveFrozenOwner(cause, pending)
				})
			}
		}
	}
}

func (p diskPair) leaveFrozenOwner(cause string, pending bool) {
	t := p.t
	thaw := freezeDisk(t, p.a)
	defer thaw()
	if pending {
		beginWrite(t, p.a)
	}
	gap, stall := p.gapOf(func() {
		switch cause {
		case "stop":
			must(t, p.a.Daemon().Signal(syscall.SIGTERM))
		case "transfer": // as with a dead service, the owner remains eligible
			_, _ = p.a.Run(bounded(t, 2*time.Second), "transfer", p.b.Name) // this node cannot learn the result
		case "check":
			exec1(t, p.a.Host, "ip", "link", "set", "backend", "down")
		}
		p.serves(p.b)
		time.Sleep(2 * time.Second)
	})
	if gap > time.Second+4*stall {
		t.Errorf("the client got no answer for %v", gap)
	}
	if thaw(); cause == "check" {
		exec1(t, p.a.Host, "ip", "link", "set", "backend", "up")
		p.ready(p.a)
	}
}

func TestExt4FrozenOwnerOutlastsItsStandby(t *testing.T) {
	for _, tiebreak := range []string{"lan", "register", "owner"} {
		t.Run(tiebreak, func(t *testing.T) {
			p := newDiskPair(t, tiebreak, pairSetup{}, blockDisk)
			defer freezeDisk(t, p.a)()
			p.undisturbed(p.a, func() { must(t, p.b.Kill()) })
		})
	}
}

func TestExt4UnwritableOwnerIsDrained(t *testing.T) {
	for _, tiebreak := range []string{"lan", "register", "witness"} {
		t.Run(tiebreak, func(t *testing.T) {
			p := newDiskPair(t, tiebreak, atDefaultTimeout, blockDisk)
			p.forbidWrites(p.a)
			if tiebreak == "lan" { // the third vote cannot leave that disk, so the peer only stands in
				p.gapOf(func() { fails(t, p.a, 1, []string{"has stepped down"}, "drain") })
			} else {
				p.gapOf(func() { run(t, p.a, "drain") })
			}
			p.serves(p.b)
		})
	}
}

func TestExt4UnwritableOwnerWithoutSuccessorRefuses(t *testing.T) {
	for _, tiebreak := range []string{"register", "witness", "owner", "off"} {
		t.Run(tiebreak, func(t *testing.T) {
			p := newDiskPair(t, tiebreak, pairSetup{}, blockDisk)
			p.forbidWrites(p.a)
			if tiebreak == "register" || tiebreak == "witness" {
				p.forbidWrites(p.voters[len(p.voters)-1])
			}
			p.undisturbed(p.a, func() {
				fails(t, p.a, 1, []string{"no other node could take over"}, "token", "create")
				fails(t, p.a, 1, []string{"no other node could take over"}, "transfer", p.b.Name)
			})
		})
	}
}

// forbidWrites makes a node's files immutable. A file system with open files cannot be remounted read-only.
func (p diskPair) forbidWrites(n *Node) {
	must(p.t, exec.Command("find", n.DataDir, "-type", "f", "-exec", "chattr", "+i", "{}", "+").Run())
	p.warns(p.a, n.Name+" CANNOT WRITE")
}

// freezeDisk makes every write to the file system of blockDisk hang.
func freezeDisk(t *testing.T, n *Node) (thaw func()) {
	var own, outer syscall.Stat_t
	must(t, syscall.Stat(n.Dir, &own))
	must(t, syscall.Stat(n.Dir+".img", &outer))
	if own.Dev == outer.Dev {
		t.Fatalf("%s is no file system of its own", n.Dir)
	}
	must(t, exec.Command("fsfreeze", "--freeze", n.Dir).Run())
	return sync.OnceFunc(func() { must(t, exec.Command("fsfreeze", "--unfreeze", n.Dir).Run()) })
}

// beginWrite starts a change on a node whose disk is frozen.
func beginWrite(t *testing.T, n *Node) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := n.Must(ctx, "token", "create"); err == nil {
		t.Fatal("a change was written to a frozen disk")
	}
}
