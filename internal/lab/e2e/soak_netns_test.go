package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// EnvSoak is how long the soak lasts, such as 24h. Without it each fault is done once.
const EnvSoak = "RAFTVIP_SOAK"

const (
	soakProbe = 20 * time.Millisecond
	// soakLeast is the longest silence that the ledger does not see.
	soakLeast   = 100 * time.Millisecond
	soakMetrics = "127.0.0.1:9355"
)

// What a soak measures beside usageOf.
const (
	pins = "pins"
	anon = "RssAnon KiB"
	// heap includes garbage. heapGoal is where the next collection starts: twice what the last
	// one found alive, stacks included.
	heap     = "heap KiB"
	heapGoal = "heap goal KiB"
)

// soakGrowth is how much more the elder may use in the last quarter of a soak than in the second.
// Each group's log grows to over 2000 entries before it is compacted, and bbolt doubles its file.
var soakGrowth = usage{memory: 8, goroutines: 30, descriptors: 15, pins: 0, anon: 4 << 10, heapGoal: 3 << 10, dataSize: 8 << 10}

// A soak is a year with faults, whose cluster is whole again after each step.
type soak struct {
	*year
	steps  []soakStep
	pinDir string // "" in a pair
	// timeout is the line for heartbeat_timeout in the files of a pair.
	timeout string

	prober   *netlab.Prober
	since    time.Duration // when the prober began
	silences []netlab.Silence
	excuses  []netlab.Excuse
	samples  []usage // of the elder, after each step
}

// TestSoakOfRandomFaultsKeepsOneOwner does faults and changes in a random order to clusters of three and five voters, with a
// witness and two ownership groups. Promise P1 holds, each silence is charged to a fault within
// its budget, all nodes have the same bytes after each round of steps, and a daemon that is never
// restarted does not grow. "make soak" is the long form, and adds a default pair.
func TestSoakOfRandomFaultsKeepsOneOwner(t *testing.T) {
	netlab.Require(t, netlab.Netns)
	seed, sizes := uint64(1), []int{3}
	var lasts time.Duration
	if text := os.Getenv(EnvSoak); text != "" {
		seed, lasts, sizes = seeded(t), get[time.Duration](t)(time.ParseDuration(text)), []int{2, 3, 5}
	}
	for _, voters := range sizes {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			s := beginSoak(t, seed, voters)
			steps, began := s.steps, time.Now()
			defer func() { s.report(time.Since(began)) }()
			for round := 0; round == 0 || time.Since(began) < lasts; round++ {
				// An order of its own, as what the steps draw depends on who owns.
				for _, i := range rand.New(rand.NewPCG(seed, uint64(round))).Perm(len(steps)) {
					if s.do(steps[i]); lasts == 0 && t.Failed() {
						return
					}
				}
				s.mustAgree()
				t.Logf("median of round %d: %v", round, medianOf(s.samples[len(s.samples)-len(steps):]))
			}
		})
	}
}

func beginSoak(t *testing.T, seed uint64, voters int) *soak {
	if voters == 2 {
		return beginPairSoak(t, seed)
	}
	// Each step has a prober of its own, as the answers of a day would not fit into memory.
	c := newCluster(t, setup{nodes: voters + 1, unjudged: true, serial: os.Getenv(EnvSoak) == "", interval: time.Second})
	s := &soak{year: newYear(t, c, seed, voters-1), steps: soakSteps(), pinDir: filepath.Join(c.Lab.Dir(), "pins")}
	s.elder, s.m.separate, s.amend = c.Nodes[0], true, s.withScripts
	must(t, os.Mkdir(s.pinDir, 0o700))
	must(t, syscall.Mount("bpf", s.pinDir, "bpf", 0, ""))
	t.Cleanup(func() { must(t, syscall.Unmount(s.pinDir, syscall.MNT_DETACH)) })
	for _, n := range c.Nodes {
		blockDisk(t, n)
	}
	s.found()
	addOne(s.year, "--witness")
	s.holds("the witness")
	s.mustAgree()
	s.watch()
	netlab.MustWait(t, yearHolds, "answers", s.answering)
	s.since = boottime.Now()
	return s
}

// withScripts adds a check, a hook and, except in a pair, an announcer to a node's file. Each fails
// while the file that flag names exists.
func (s *soak) withScripts(n *Node, file string) string {
	script := func(name, text string) string {
		path := filepath.Join(s.c.Lab.Dir(), n.Name+"."+name+".sh")
		if _, err := os.Stat(path); err != nil {
			must(s.t, os.WriteFile(path, fmt.Appendf(nil, "#!/bin/sh\ntest ! -e %s %s\n", s.flag(n, name), text), 0o755))
		}
		return path
	}
	raft := "    metrics_listen " + soakMetrics + "\n"
	instance := fmt.Sprintf("    track_script {\n        well\n    }\n    notify %s\n", script("hook", "|| { sleep 5; exit 1; }"))
	if !s.isPair() {
		raft += "    guard_pin_dir " + s.pinDir + "\n"
		instance += fmt.Sprintf("    announce arp\n    announce exec %s\n", script("announcer", `&& echo '{"ok": true, "here": true}'`))
	}
	return fmt.Sprintf("global_defs {\n    script_user root\n}\nvrrp_script well {\n    script %s\n    interval 1\n    timeout 10\n}\n", script("check", "")) +
		strings.NewReplacer("raft {\n", "raft {\n"+raft, "    interface eth0\n", "    interface eth0\n"+instance).Replace(file)
}

func (s *soak) isPair() bool { return s.pinDir == "" }

func (s *soak) flag(n *Node, script string) string {
	return filepath.Join(s.c.Lab.Dir(), n.Name+"."+script+".fails")
}

func (s *soak) watch() {
	s.prober = get[*netlab.Prober](s.t)(s.c.Lab.StartProber(netlab.ProberOptions{VIPs: yearVIPs, Interval: soakProbe}))
	s.since = boottime.Now()
}

// soakVIPs are the addresses that are always to answer.
var soakVIPs = yearVIPs[:2]

func (s *soak) answering() error {
	for _, vip := range soakVIPs {
		if a, _ := s.prober.Last(vip); boottime.Now()-a.At > soakLeast {
			return fmt.Errorf("%v is silent", vip)
		}
	}
	return nil
}

// status asks the elder on its socket, which costs less than the command.
func (s *soak) status() (st api.Status, err error) {
	err = api.NewClient(s.elder.Socket).Call(s.t.Context(), api.PathStatus, struct{}{}, &st)
	return st, err
}

// whole tells whether every node could take over again, and no move is due.
func (s *soak) whole() error {
	time.Sleep(300 * time.Millisecond)
	st, err := s.status()
	if err != nil {
		return err
	}
	if err := survivesALoss(st); s.isPair() && err != nil {
		return err
	}
	for _, n := range st.Nodes {
		if !n.Alive || n.DiskFault != "" || !n.Eligible && n.Role != "witness" {
			return fmt.Errorf("%s: alive %v, %s %s", n.Name, n.Alive, n.Why, n.DiskFault)
		}
	}
	for _, g := range st.Groups {
		owner := slices.IndexFunc(g.Nodes, func(n api.GroupNode) bool { return n.Owner })
		for _, n := range g.Nodes {
			if !n.Eligible && !s.m.members[n.Name].witness {
				return fmt.Errorf("%s in %s: %s", n.Name, g.Name, n.Why)
			}
			// One that has failed to put an address up is passed over for minutes.
			failed := slices.ContainsFunc(st.Nodes, func(o api.Node) bool { return o.Name == n.Name && o.Missing > 0 })
			if owner < 0 || n.Eligible && !failed && n.Priority > g.Nodes[owner].Priority {
				return fmt.Errorf("%s is not with the best node: %s", g.Name, g.Why)
			}
		}
	}
	return s.answering()
}

func (s *soak) mustAgree() {
	s.t.Helper()
	netlab.MustWait(s.t, yearHolds, "the same states on all nodes", func() error {
		err := s.sameStates()
		if err != nil {
			time.Sleep(300 * time.Millisecond) // a backup of each node is much work
		}
		return err
	})
}

// sameStates tells whether the log of each group leads to the same bytes on all nodes.
func (s *soak) sameStates() error {
	var first map[string]string
	logs := 1
	if s.m.separate {
		logs += len(soakVIPs)
	}
	for _, n := range s.c.Nodes {
		var file api.Backup
		if err := api.NewClient(n.Socket).Call(s.t.Context(), api.PathBackup, api.BackupRequest{}, &file); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
		states := map[string]string{} // by group
		for _, l := range get[*backup.Backup](s.t)(backup.Decode(get[[]byte](s.t)(base64.StdEncoding.DecodeString(file.Data)))).Logs {
			states[l.State.Group] = string(get[[]byte](s.t)(json.Marshal(l.State)))
		}
		if first == nil {
			first = states
		}
		if len(states) != logs || !maps.Equal(states, first) {
			return fmt.Errorf("P4: %s has\n%s\nand not\n%s", n.Name, states, first)
		}
	}
	return nil
}

// do makes a step, waits until the cluster is whole, and judges what was seen since the last one.
func (s *soak) do(step soakStep) {
	from, began := s.since, time.Now()
	did := step.do(s)
	s.holds(step.name)
	if s.isPair() {
		did += s.lowerTimeout()
	}
	netlab.MustWait(s.t, yearHolds, "all nodes to be fit after "+step.name, s.whole)
	p := s.prober
	s.watch()
	p.Stop()
	netlab.MustHoldP1(s.t, p)
	stall := p.Stats().Cadence.MaxLate // of the machine: the prober has a real-time priority
	silences := netlab.Silences(p.Answers(), soakVIPs, from, s.since, soakLeast+stall)
	s.silences = append(s.silences, silences...)
	s.excuses = append(s.excuses, netlab.Excuse{Fault: step.name, From: from, To: s.since - 1, Budget: step.budget + stall})
	s.samples = append(s.samples, s.sample())
	s.t.Logf("%s %s: %.60q %v", began.UTC().Format(time.TimeOnly), step.name, did, silences)
	if _, unexcused := netlab.Attribute(silences, s.excuses[len(s.excuses)-1:]); len(unexcused) > 0 {
		s.t.Errorf("%s may cost %v: %v", step.name, step.budget, unexcused)
		for _, n := range s.c.Nodes {
			s.t.Logf("%s:\n%s", n.Name, n.Daemon().Tail(6000))
		}
	}
}

// sample measures the elder.
func (s *soak) sample() usage {
	used := usageOf(s.t, s.elder)
	used[pins], _ = filesIn(s.pinDir)
	used[anon] = numberAfter(s.t, get[[]byte](s.t)(os.ReadFile(fmt.Sprintf("/proc/%d/status", s.elder.Daemon().Pid()))), "RssAnon:")
	metrics := []byte(exec1(s.t, s.elder.Host, "curl", "-sSf", "http://"+soakMetrics+"/metrics"))
	used[heap] = numberAfter(s.t, metrics, "\ngo_memstats_heap_alloc_bytes") >> 10
	used[heapGoal] = numberAfter(s.t, metrics, "\ngo_memstats_next_gc_bytes") >> 10
	return used
}

// report logs the results as tables, and judges the elder's growth.
func (s *soak) report(lasted time.Duration) {
	charges, unexcused := netlab.Attribute(s.silences, s.excuses)
	var b strings.Builder
	fmt.Fprintf(&b, "%d steps in %v; %d silences were not excused.\n\n| Step | n | silent in all, ms | longest |\n| --- | --- | --- | --- |\n", len(s.excuses), lasted.Round(time.Second), len(unexcused))
	for _, c := range charges {
		fmt.Fprintf(&b, "| %s | %d | %d | %d |\n", c.Fault, c.Count, c.Total.Milliseconds(), c.Longest.Milliseconds())
	}
	if quarter := len(s.samples) / 4; quarter > 0 {
		var q [4]usage
		for i := range q {
			q[i] = medianOf(s.samples[i*quarter:][:quarter])
		}
		b.WriteString("\n| Median of quarter | 1 | 2 | 3 | 4 |\n| --- | --- | --- | --- | --- |\n")
		for _, r := range slices.Sorted(maps.Keys(q[0])) {
			fmt.Fprintf(&b, "| %s | %d | %d | %d | %d |\n", r, q[0][r], q[1][r], q[2][r], q[3][r])
		}
		growth := maps.Clone(soakGrowth)
		if quarter < len(s.steps) { // the quarters have had different steps, and the elder is not warm yet
			for resource := range growth {
				growth[resource] *= 4
			}
		}
		q[3].mustStayWithin(s.t, q[1], growth)
	}
	s.t.Log(b.String())
}

func medianOf(samples []usage) usage {
	median := usage{}
	for resource := range samples[0] {
		sorted := slices.SortedFunc(slices.Values(samples), func(a, b usage) int { return a[resource] - b[resource] })
		median[resource] = sorted[len(sorted)/2][resource]
	}
	return median
}
