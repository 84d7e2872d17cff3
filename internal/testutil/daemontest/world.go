// Package daemontest runs real daemons on simulated machines, in virtual time and without root.
//
// The kernels, the network, the LAN, the register and the configuration files are in memory. Data
// directories are real, and so are the scripts that a file names. Each machine has the interface
// [Link]. VRRP and use_vmac are not simulated: such an instance finds no interface.
//
// Virtual time stands still while a goroutine waits for a sync.Mutex. A lock that is held across a
// network call must therefore be a wait.Mutex.
package daemontest

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Heartbeat is the default heartbeat timeout.
const Heartbeat = 300 * time.Millisecond

func init() {
	// Only inside a synctest bubble has the time no monotonic reading. A bubble begins with the year 2000.
	booted := time.Date(1999, 12, 31, 23, 0, 0, 0, time.UTC)
	boottime.Virtual = func() (time.Duration, bool) {
		now := time.Now()
		return now.Sub(booted), now == now.Round(0)
	}
}

// A Judge ends a test. A *testing.T is one.
type Judge interface {
	Helper()
	Fatalf(format string, args ...any)
}

// A World is the machines of one cluster and all that lies between them. It checks that no two
// machines answer for one address.
type World struct {
	Net      *Network
	LAN      *LAN
	Register *Register
	Cloud    *Cloud
	// Hosting, if not nil, runs the hooks in place of real commands. Set it before the first machine starts.
	Hosting *Hosting
	// Loopbacks gives each machine the interface lo. Set it before the first machine starts.
	Loopbacks bool
	// Wiring, if not nil, replaces LAN. Set it before the first machine starts.
	Wiring Wiring
	// Machines are in the order in which they were added.
	Machines []*Machine

	judge  Judge
	dir    string
	trace  io.Writer
	secret pki.Secret

	// mu guards all simulated parts. It is never held while time passes.
	mu      sync.Mutex
	holders map[netip.Addr][]*Machine
	overlap netlab.HoldChecker
	takes   int
	// silentSince has the addresses that have lost their last holder. gap is for LongestGap.
	silentSince map[netip.Addr]time.Time
	gap         time.Duration
	strays      int
}

// Run runs a test in virtual time. Afterwards it stops all daemons. RAFTVIP_TEST_LOG=1 prints their logs.
// The test must not be parallel.
func Run(t *testing.T, test func(*testing.T, *World)) {
	t.Helper()
	emptyPools()
	defer emptyPools()
	dir := t.TempDir()
	if shm, err := os.MkdirTemp("/dev/shm", "raftvip-test-"); err == nil { // syncs cost nothing there
		dir = shm
		defer os.RemoveAll(shm)
	}
	trace := io.Discard
	if os.Getenv("RAFTVIP_TEST_LOG") != "" {
		trace = os.Stderr
	}
	testutil.Synctest(t, func(t *testing.T) {
		w := NewWorld(t, dir, rand.New(rand.NewPCG(1, 2)), trace)
		t.Cleanup(w.end)
		test(t, w)
		w.CheckOneOwner()
	})
}

// emptyPools keeps the timers that yamux has in a sync.Pool from passing into or out of a bubble.
func emptyPools() {
	runtime.GC()
	runtime.GC()
}

// NewWorld returns a world without machines, for a caller that has its own synctest bubble. random
// draws the latencies. trace receives the daemons' logs, and who answers.
func NewWorld(judge Judge, dir string, random *rand.Rand, trace io.Writer) *World {
	w := &World{judge: judge, dir: dir, trace: trace, secret: pki.NewSecret(), holders: map[netip.Addr][]*Machine{}, silentSince: map[netip.Addr]time.Time{}}
	w.Net, w.LAN, w.Register = newNetwork(&w.mu, random), &LAN{w: w, asked: map[*Machine][]time.Time{}}, &Register{w: w, cells: map[string]string{}}
	w.Cloud = &Cloud{w: w, holders: map[netip.Addr][]assignment{}, delay: CloudDelay, next: map[netip.Addr]*Machine{}}
	return w
}

func (w *World) end() {
	w.Net.healAll()
	for _, m := range w.Machines {
		if m.process != nil {
			m.die()
		}
	}
	for _, m := range w.Machines {
		if m.process != nil {
			<-m.process.ended
		}
	}
	time.Sleep(time.Minute) // for requests that outlive their daemon
}

// Say adds a line to the trace.
func (w *World) Say(format string, args ...any) {
	fmt.Fprintf(w.trace, "time=%s ### %s\n", time.Now().Format("2006-01-02T15:04:05.000000Z"), fmt.Sprintf(format, args...))
}

func (w *World) must(err error) {
	w.judge.Helper()
	if err != nil {
		w.judge.Fatalf("%v", err)
	}
}

// setAnswers records whether a machine answers for an address. mu is held.
func (w *World) setAnswers(m *Machine, addr netip.Addr, yes bool) {
	if w.Wiring != nil {
		w.Wiring.Answers(m, addr, yes)
	}
	switch was := slices.Contains(w.holders[addr], m); {
	case yes && !was:
		w.Say("%s answers for %v", m.Name, addr)
		w.holders[addr] = append(w.holders[addr], m)
		w.overlap.Begin(boottime.Now(), addr, m.Name)
		w.takes++
		if since, silent := w.silentSince[addr]; silent {
			w.gap = max(w.gap, time.Since(since))
			delete(w.silentSince, addr)
		}
	case was && !yes:
		w.Say("%s is silent for %v", m.Name, addr)
		w.holders[addr] = slices.DeleteFunc(w.holders[addr], func(o *Machine) bool { return o == m })
		w.overlap.End(boottime.Now(), addr, m.Name)
		if len(w.holders[addr]) == 0 {
			w.silentSince[addr] = time.Now()
		}
	}
}

// LongestGap returns the longest silence of an address that has ended since the last call, or still lasts.
func (w *World) LongestGap() (gap time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	gap, w.gap = w.gap, 0
	for _, since := range w.silentSince {
		gap = max(gap, time.Since(since))
	}
	return gap
}

// Strays counts the announcements of an address for which another machine answered.
func (w *World) Strays() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.strays
}

// Owner returns the machine that answers for an address, or nil.
func (w *World) Owner(addr netip.Addr) *Machine {
	w.mu.Lock()
	defer w.mu.Unlock()
	if all := w.holders[addr]; len(all) > 0 {
		return all[0]
	}
	return nil
}

// Takeovers counts how often a machine has begun to answer for an address.
func (w *World) Takeovers() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.takes
}

// CheckOneOwner fails the test if two machines have ever answered for one address.
func (w *World) CheckOneOwner() {
	w.judge.Helper()
	w.mu.Lock()
	err := w.overlap.Check(boottime.Now()).Err()
	w.mu.Unlock()
	w.must(err)
}

// Overlaps returns what CheckOneOwner would report.
func (w *World) Overlaps() []netlab.Violation {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.overlap.Check(boottime.Now()).Violations
}

// ForgetOverlaps makes CheckOneOwner judge only the time from now on.
func (w *World) ForgetOverlaps() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.overlap = netlab.HoldChecker{}
	for addr, all := range w.holders {
		for _, m := range all {
			w.overlap.Begin(boottime.Now(), addr, m.Name)
		}
	}
}

// Await lets time pass until holds returns nil, and fails the test if that takes longer than within.
func (w *World) Await(within time.Duration, holds func() error) {
	w.judge.Helper()
	for end := time.Now().Add(within); ; time.Sleep(Heartbeat / 6) {
		w.CheckOneOwner()
		if err := holds(); err == nil {
			return
		} else if time.Now().After(end) {
			w.judge.Fatalf("%v after %v", err, within)
		}
	}
}

// Patience is how long the helpers wait for a state that must come.
const Patience = 30 * time.Second

// AwaitOwner waits until that machine answers for the address.
func (w *World) AwaitOwner(addr netip.Addr, want *Machine) {
	w.judge.Helper()
	w.Await(Patience, func() error {
		if got := w.Owner(addr); got != want {
			return fmt.Errorf("%v answers for %v, want %v", got, addr, want)
		}
		return nil
	})
}

// Start builds a cluster with one machine for each file, named n1, n2 and so on. The first machine
// bootstraps it, and the others join with a token. Start returns when all vote and the reports have spread.
func (w *World) Start(files ...string) []*Machine {
	w.judge.Helper()
	var all []*Machine
	for i, file := range files {
		m := w.Add(file)
		if i == 0 {
			m.Init()
		} else {
			w.must(m.Join(all[0], JoinOptions{}))
		}
		m.Start()
		all = append(all, m)
		w.AwaitVoters(all...)
	}
	time.Sleep(5 * time.Second)
	return all
}

// AwaitVoters waits until each of the machines knows all of them as voters.
func (w *World) AwaitVoters(all ...*Machine) {
	w.judge.Helper()
	w.Await(Patience, func() error {
		for _, m := range all {
			for _, other := range all {
				if !m.knowsAsVoter(other) {
					return fmt.Errorf("%v does not know %v as a voter", m, other)
				}
			}
		}
		return nil
	})
}

// VIP is the address of the file that File returns.
var VIP = netip.MustParseAddr("192.0.2.100")

// File returns a configuration with one instance, WEB, which has VIP. extra are further lines of the instance.
func File(priority int, extra ...string) string {
	text := fmt.Sprintf("vrrp_instance WEB {\n interface %s\n virtual_router_id 51\n priority %d\n virtual_ipaddress {\n  %v/24\n }\n", Link, priority, VIP)
	for _, line := range extra {
		text += " " + line + "\n"
	}
	return text + "}\n"
}
