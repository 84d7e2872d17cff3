package cli_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/cli"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// An operator runs commands against whole daemons, in virtual time. The world fails the test if two
// machines ever answer for one address.
type operator struct {
	*dt.World
	t *testing.T
}

func operate(t *testing.T, test func(o operator)) {
	dt.Run(t, func(t *testing.T, w *dt.World) { test(operator{w, t}) })
}

// slowBeat makes a long scenario cheap, and lets a command finish within the lease of a lost owner.
const slowBeat = "heartbeat_timeout 2s"

func raftBlock(lines ...string) string { return "raft {\n" + strings.Join(lines, "\n") + "\n}\n" }

// startThree builds a cluster whose nodes have the same file. n1 is the owner.
func (o operator) startThree(file string) (n1, n2, n3 *dt.Machine) {
	o.t.Helper()
	all := o.Start(file, file, file)
	o.AwaitOwner(dt.VIP, all[0])
	return all[0], all[1], all[2]
}

func (o operator) must(err error) {
	o.t.Helper()
	testutil.Must(o.t, err)
}

// await waits until holds returns nil. It looks less often than Await, because a command is costly.
func (o operator) await(holds func() error) {
	o.t.Helper()
	o.Await(time.Minute, func() error {
		err := holds()
		if err != nil {
			time.Sleep(time.Second)
		}
		return err
	})
}

type result struct {
	code           int
	stdout, stderr string
}

func try(m *dt.Machine, line string) result {
	var stdout, stderr strings.Builder
	code := cli.RunOn(m, strings.Fields(line), &stdout, &stderr)
	return result{code, stdout.String(), stderr.String()}
}

// is returns an error unless the command has ended with the code, and printed all parts on stdout.
func (r result) is(code int, parts ...string) error {
	if r.code != code {
		return fmt.Errorf("exit code %d, want %d:\n%s%s", r.code, code, r.stdout, r.stderr)
	}
	return containsAll(r.stdout, parts...)
}

func containsAll(text string, parts ...string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is not in:\n%s", part, text)
		}
	}
	return nil
}

// run runs a command that must succeed and print all parts. It returns the output.
func (o operator) run(m *dt.Machine, line string, parts ...string) string {
	o.t.Helper()
	r := try(m, line)
	o.must(r.is(0, parts...))
	return r.stdout
}

// fails runs a command that must end with the code, an error and a hint, and say all parts.
func (o operator) fails(m *dt.Machine, line string, code int, parts ...string) {
	o.t.Helper()
	r := try(m, line)
	o.must(r.is(code))
	o.must(containsAll(r.stderr, append([]string{"error: ", "hint: "}, parts...)...))
}

// repeat runs a command until it ends with the code and prints all parts.
func (o operator) repeat(m *dt.Machine, line string, code int, parts ...string) {
	o.t.Helper()
	o.await(func() error { return try(m, line).is(code, parts...) })
}

// runJSON runs a command with --json.
func runJSON[T any](o operator, m *dt.Machine, line string) (out T) {
	o.t.Helper()
	o.must(json.Unmarshal([]byte(o.run(m, line+" --json")), &out))
	return out
}

func (o operator) running() []*dt.Machine {
	return slices.DeleteFunc(slices.Clone(o.Machines), func(m *dt.Machine) bool { return !m.Started() || !m.Running() })
}

func (o operator) others(m *dt.Machine) []*dt.Machine {
	return slices.DeleteFunc(slices.Clone(o.Machines), func(other *dt.Machine) bool { return other == m })
}

// awaitStatus waits until the status of each of the machines passes.
func (o operator) awaitStatus(passes func(api.Status) bool, all ...*dt.Machine) {
	o.t.Helper()
	for _, m := range all {
		o.await(func() error {
			st, err := dt.Call[api.Status](m, api.PathStatus, struct{}{})
			if err == nil && !passes(st) {
				return fmt.Errorf("unexpected status of %v: %+v", m, st)
			}
			return err
		})
	}
}

// awaitMember waits until all running nodes list the machine with an entry that passes.
func (o operator) awaitMember(m *dt.Machine, passes func(api.Node) bool) {
	o.t.Helper()
	o.awaitStatus(func(st api.Status) bool {
		return slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.Name == m.Name && passes(n) })
	}, o.running()...)
}

// awaitFormed waits until the running nodes are all the members, and vote at their current addresses. It returns the owner.
func (o operator) awaitFormed() *dt.Machine {
	o.t.Helper()
	all := o.running()
	for _, m := range all {
		o.awaitMember(m, func(n api.Node) bool { return n.Alive && n.Eligible && n.Role == "voter" && n.Address == m.Address() })
	}
	o.awaitStatus(func(st api.Status) bool {
		return len(st.Nodes) == len(all) && st.Cluster.Voters == len(all) && st.Groups[0].Owner == o.Owner(dt.VIP).String()
	}, all...)
	return o.Owner(dt.VIP)
}

// awaitAnswer waits until one of the machines answers for the address.
func (o operator) awaitAnswer(addr netip.Addr, some ...*dt.Machine) {
	o.t.Helper()
	o.Await(dt.Patience, func() error {
		if got := o.Owner(addr); !slices.Contains(some, got) {
			return fmt.Errorf("%v answers for %v, want one of %v", got, addr, some)
		}
		return nil
	})
}

func warns(parts ...string) func(api.Status) bool {
	return func(st api.Status) bool {
		return slices.ContainsFunc(st.Warnings, func(w string) bool { return containsAll(w, parts...) == nil })
	}
}

// awaitFinding waits until status fails on each of the machines because of a node's identity.
func (o operator) awaitFinding(kind identity.FindingKind, all ...*dt.Machine) {
	o.t.Helper()
	o.awaitStatus(func(st api.Status) bool {
		for _, f := range st.Findings {
			if f.Kind == kind {
				return true
			}
		}
		return false
	}, all...)
	says := "IDENTITY"
	if kind == identity.FindingSuperseded {
		says = "recovered without"
	}
	for _, m := range all {
		if r := try(m, "status"); r.code == 0 || !strings.Contains(r.stdout, says) {
			o.t.Errorf("status on %v: %+v", m, r)
		}
	}
}

// join admits a machine with an empty data directory, and starts it. Like the command, it waits out a passing refusal.
func (o operator) join(m, member *dt.Machine, options dt.JoinOptions) {
	o.t.Helper()
	o.await(func() error { return m.Join(member, options) })
	m.Start()
}

// crash ends the machines at one instant, and waits until the test may change their disks and addresses.
func (o operator) crash(all ...*dt.Machine) {
	o.t.Helper()
	for _, m := range all {
		m.Crash()
	}
	for _, m := range all {
		o.must(m.Wait())
	}
}

func start(all ...*dt.Machine) {
	for _, m := range all {
		m.Start()
	}
}

// refusesToStart starts a daemon that must end with an error and a hint that have all parts.
func (o operator) refusesToStart(m *dt.Machine, parts ...string) {
	o.t.Helper()
	m.Start()
	err := m.Wait()
	o.must(containsAll(fmt.Sprint(err, api.HintOf(err)), parts...))
}

// A daemonLog can be read while the daemon writes it.
type daemonLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *daemonLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *daemonLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// restartWithLog restarts a daemon, and returns its log from then on.
func restartWithLog(m *dt.Machine) *daemonLog {
	m.Stop()
	log := new(daemonLog)
	m.Log = log
	m.Start()
	return log
}
