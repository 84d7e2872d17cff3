package e2e

import (
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A soakStep does a fault or a change, undoes what needs it, and says what it did.
type soakStep struct {
	name string
	// budget is how long each address may be silent for it.
	budget time.Duration
	do     func(*soak) string
}

// Times for a year's heartbeat timeout of 1 s. A fault outlasts its budget, so that a cluster which
// only waits for its end fails.
const (
	plannedBudget  = 750 * time.Millisecond
	failoverBudget = 3 * time.Second
	faultLasts     = 4 * time.Second
	// An owner that is slow and not dead may regain its lease a few times before it is replaced.
	brownoutBudget = 7 * time.Second
	brownoutLasts  = 10 * time.Second
)

func soakSteps() []soakStep {
	return append([]soakStep{
		{"nothing", 0, func(*soak) string { time.Sleep(faultLasts); return "" }},
		{"token", 0, inTurn(tokenMadeAndRevoked)},
		{"address", 0, inTurn(addVIP, delVIP)},
		{"reload", plannedBudget, inTurn(otherPriorities)},
		{"broken file", 0, inTurn(breakFile)},
		{"drain", plannedBudget, inTurn(drainOne, undrainOne)},
		{"rolling restart", failoverBudget, inTurn(upgradeAll)},
		{"replace", failoverBudget, inTurn(replaceOne)},
		{"kill -9", failoverBudget, crashed},
		{"memory pressure", brownoutBudget, shortOfMemory},
		{"freeze", failoverBudget, lasting(faultLasts, frozen)},
		{"partition", failoverBudget, lasting(faultLasts, isolated)},
		{"deaf", failoverBudget, lasting(faultLasts, deaf)},
		{"CPU throttled", brownoutBudget, lasting(brownoutLasts, func(s *soak, n *Node) (func() error, error) {
			limit, err := s.c.Lab.Throttle(0.005, n.Daemon().Pid())
			return limit.Lift, err
		})},
		{"disk slow", brownoutBudget, lasting(brownoutLasts, func(s *soak, n *Node) (func() error, error) {
			limit, err := s.c.Lab.LimitWrites(n.Dir, 5, n.Daemon().Pid())
			return limit.Lift, err
		})},
		{"disk full", failoverBudget, lasting(faultLasts, fullDisk)},
		{"link flaps", brownoutBudget, flapping(unplugged)},
		{"check flaps", 2 * plannedBudget, flapping(failing("check"))},
		{"hook hangs", 2 * plannedBudget, moving(failing("hook"))},
		{"announcer fails", 2 * plannedBudget, moving(failing("announcer"))},
	}, clockSteps(2*plannedBudget)...)
}

// inTurn makes one step of several of an operator's commands.
func inTurn(verbs ...func(*year) string) func(*soak) string {
	return func(s *soak) (did string) {
		for _, verb := range verbs {
			did += verb(s.year) + "; "
			s.holds(did)
		}
		return did
	}
}

func clockSteps(moveBudget time.Duration) []soakStep {
	if runtime.GOARCH != "amd64" { // see netlab.Proc.StepClock
		return nil
	}
	return []soakStep{
		{"clock step", 0, lasting(faultLasts, steppedClock(time.Hour, 23*time.Hour, 10*365*24*time.Hour))},
		// A move needs new connections, and certificates allow for a day.
		{"move, clock off", moveBudget, moving(steppedClock(time.Hour, 23*time.Hour))},
	}
}

// A nodeFault does something to a node, and returns what undoes it.
type nodeFault func(*soak, *Node) (undo func() error, err error)

// victim is a node other than the witness and the spared one: an owner, two times in three.
func (s *soak) victim(spared *Node) *Node {
	groups := get[api.Status](s.t)(s.status()).Groups
	owner := s.c.Node(groups[s.r.IntN(len(groups))].Owner)
	others := slices.DeleteFunc(s.nodes(func(n yearNode) bool { return !n.witness }), func(n *Node) bool { return n == spared })
	if other := s.any(others); s.r.IntN(3) == 0 || !slices.Contains(others, owner) {
		return other
	}
	return owner
}

// writeFor has the cluster write to its log for a time. Under a fault any request may fail.
func (s *soak) writeFor(d time.Duration) {
	for ctx := bounded(s.t, d); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		_ = api.NewClient(s.elder.Socket).Call(ctx, api.PathDrain, api.DrainRequest{Node: s.elder.Name}, &api.Done{})
	}
}

func lasting(d time.Duration, fault nodeFault) func(*soak) string {
	return func(s *soak) string {
		n := s.victim(nil)
		undo := get[func() error](s.t)(fault(s, n))
		s.writeFor(d)
		must(s.t, undo())
		return n.Name
	}
}

func flapping(fault nodeFault) func(*soak) string {
	return func(s *soak) string {
		n := s.victim(nil)
		pause := func() { time.Sleep(time.Duration(100+s.r.IntN(1400)) * time.Millisecond) }
		for range 3 {
			undo := get[func() error](s.t)(fault(s, n))
			pause()
			must(s.t, undo())
			pause()
		}
		return n.Name
	}
}

// moving has the addresses leave a node with a fault, and come back if it is the best one.
func moving(fault nodeFault) func(*soak) string {
	return lasting(faultLasts, func(s *soak, n *Node) (func() error, error) {
		undo, err := fault(s, n)
		for _, command := range []string{"drain", "undrain"} { // the leader may be changing
			netlab.MustWait(s.t, yearHolds, command, func() error { _, err := n.Must(s.t.Context(), command); return err })
		}
		return undo, err
	})
}

func failing(script string) nodeFault {
	return func(s *soak, n *Node) (func() error, error) {
		return func() error { return os.Remove(s.flag(n, script)) }, os.WriteFile(s.flag(n, script), nil, 0o600)
	}
}

// steppedClock steps the wall clock of one daemon by one of the times, ahead or back. The step is
// taken back when the status of that node tells of it.
func steppedClock(times ...time.Duration) nodeFault {
	return func(s *soak, n *Node) (func() error, error) {
		by := times[s.r.IntN(len(times))] * time.Duration(1-2*s.r.IntN(2))
		undo, err := n.Daemon().StepClock(by)
		return func() error {
			netlab.MustWait(s.t, yearHolds, fmt.Sprint("a clock that is off by ", by), func() error {
				var st api.Status
				err := api.NewClient(n.Socket).Call(s.t.Context(), api.PathStatus, struct{}{}, &st)
				off := slices.ContainsFunc(st.Nodes, func(o api.Node) bool { return math.Abs(o.ClockOffset) > by.Abs().Seconds()-60 })
				if err != nil || off || strings.Contains(strings.Join(st.Warnings, "\n"), pki.ErrClock.Error()) {
					return err
				}
				return fmt.Errorf("%s warns of %q", n.Name, st.Warnings)
			})
			return undo()
		}, err
	}
}

func frozen(_ *soak, n *Node) (undo func() error, err error) {
	return n.Daemon().Cont, n.Daemon().Stop()
}

func isolated(s *soak, n *Node) (undo func() error, err error) {
	return s.c.Lab.Heal, s.c.Lab.Isolate(n.Host)
}

func unplugged(s *soak, n *Node) (undo func() error, err error) {
	return s.c.Lab.Heal, s.c.Lab.LinkDown(n.Host)
}

func fullDisk(s *soak, n *Node) (undo func() error, err error) {
	ballast := fill(s.t, n)
	return func() error { return os.Remove(ballast) }, nil
}

func deaf(s *soak, n *Node) (undo func() error, err error) {
	for _, other := range s.c.Others(n) {
		err = errors.Join(err, s.c.Lab.Cut(other.Host, n.Host))
	}
	return s.c.Lab.Heal, err
}

func crashed(s *soak) string {
	n := s.victim(s.elder)
	s.kill(n)
	s.writeFor(faultLasts)
	s.start(n)
	return n.Name
}

// shortOfMemory may have the kernel kill the daemon or its scripts.
func shortOfMemory(s *soak) string {
	n := s.victim(s.elder)
	limit := get[*netlab.Cgroup](s.t)(s.c.Lab.LimitMemory((1+s.r.IntN(8))<<18, n.Daemon().Pid()))
	s.writeFor(brownoutLasts)
	must(s.t, limit.Lift())
	if _, err := n.Daemon().Wait(time.Second); errors.Is(err, netlab.ErrStillRunning) {
		return n.Name
	}
	s.start(n)
	return n.Name + " was killed"
}

// blockDisk gives the node a file system on a block device of its own, which can be filled and
// throttled.
func blockDisk(t *testing.T, n *Node) { loopDisk(t, n, "ext4", "32M") }

func loopDisk(t *testing.T, n *Node, kind, size string) {
	t.Helper()
	const script = `mkdir -p "$0"; truncate -s "$2" "$0.img"; "mkfs.$1" -q "$0.img"; mount -o loop "$0.img" "$0"; chmod 700 "$0"`
	if out, err := exec.Command("sh", "-ec", script, n.Dir, kind, size).CombinedOutput(); err != nil {
		t.Fatalf("make a disk: %v: %s", err, out)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(n.Dir, syscall.MNT_DETACH)) })
}
