package guard

import (
	"errors"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// allCPUs are the processors that the tests may use, read before any thread is pinned.
var allCPUs = sync.OnceValues(func() (all unix.CPUSet, err error) {
	err = unix.SchedGetaffinity(os.Getpid(), &all)
	return all, err
})

// pin keeps the calling goroutine on the nth of these, if there are so many: a busy machine would
// run a flood and a change in turns on one.
func pin(t *testing.T, nth int) (undo func()) {
	all, err := allCPUs()
	var one unix.CPUSet
	for cpu, seen := 0, 0; seen < all.Count(); cpu++ {
		if all.IsSet(cpu) {
			if seen == nth%all.Count() {
				one.Set(cpu)
			}
			seen++
		}
	}
	runtime.LockOSThread()
	if err = errors.Join(err, unix.SchedSetaffinity(0, &one)); err != nil {
		t.Error(err)
	}
	return func() {
		if unix.SchedSetaffinity(0, &all) == nil {
			runtime.UnlockOSThread()
		}
	}
}

// flood asks for vip4 as fast as one processor can while change runs, so that a packet is inside
// the guard at most instants. It returns how many questions were answered.
func flood(t *testing.T, w *wire, change func()) (answered int) {
	t.Helper()
	fd := packetSocket(t, w.probe, "p0")
	defer unix.Close(fd)
	question := arpFrame(w.probeMAC, netip.MustParseAddr("10.0.0.2"), vip4, false)
	var done atomic.Bool
	var asking sync.WaitGroup
	defer asking.Wait()
	defer done.Store(true)
	asking.Go(func() {
		defer pin(t, 1)()
		for !done.Load() {
			_ = unix.Send(fd, question, 0) // a full queue loses one question of millions
		}
	})
	defer pin(t, 0)()
	change()
	done.Store(true)
	for buf := make([]byte, 2048); ; {
		n, _, err := unix.Recvfrom(fd, buf, unix.MSG_DONTWAIT)
		if err != nil {
			return answered
		}
		if _, _, ok := answer(buf[:n]); ok {
			answered++
		}
	}
}

// TestNoPacketSlipsThrough: a shut gate is shut once more, and a new process replaces the guard
// of a dead one, while packets are on their way through it.
func TestNoPacketSlipsThrough(t *testing.T) {
	shuts, restarts := 3000, 100
	if runtime.NumCPU() == 1 { // a packet cannot be inside the guard while it is changed
		shuts, restarts = 10, 2
	}
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		g, err := tryOpen(w.node, opts)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Arm(1, vips); err != nil {
			t.Fatal(err)
		}
		if err := addVIPs(w.node); err != nil {
			t.Fatal(err)
		}
		g.SetDeadline(1, boottime.Now()+time.Hour)
		eventually(t, "the flood answered during a lease", func() bool {
			return flood(t, w, func() { time.Sleep(10 * time.Millisecond) }) > 0
		})
		g.SetDeadline(1, 0)
		g.Settle(1)
		if n := flood(t, w, func() {
			for range shuts {
				g.SetDeadline(1, 0)
				g.Settle(1)
			}
		}); n > 0 {
			t.Errorf("%d answers without a lease while the gate was shut %d times", n, shuts)
		}
		if n := flood(t, w, func() {
			for range restarts {
				crash(t, g)
				if g, err = tryOpen(w.node, opts); err != nil {
					t.Fatal(err)
				}
			}
		}); n > 0 {
			t.Errorf("%d answers without a lease in %d restarts", n, restarts)
		}
		delVIPs(t, w.node)
		if err := g.Close(); err != nil {
			t.Fatal(err)
		}
		if left := leftovers(t, w.node, opts.PinDir); left != "" {
			t.Errorf("left behind:\n%s", left)
		}
	})
}

// TestInterimTableOfADeadProcessIsRemoved: left in place it would keep the addresses shut for ever.
func TestInterimTableOfADeadProcessIsRemoved(t *testing.T) {
	needKernel(t, NFT)
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		g, err := tryOpen(w.node, Options{Kind: NFT})
		if err != nil {
			t.Fatal(err)
		}
		table := *g.backend.(*nftBackend).table
		table.Name += interimSuffix
		interim := &nftBackend{ns: w.node, table: &table}
		defer interim.disconnect()
		if err := interim.rebuild(nil); err != nil {
			t.Fatal(err)
		}
		crash(t, g)
		open(t, w.node, opts)
		if !interim.tableMissing() {
			t.Error("the interim table is still there")
		}
	})
}
