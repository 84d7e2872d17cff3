package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// Environment of the scripted year.
const (
	// EnvYearSteps is the number of steps, EnvYearSeeds that of years.
	EnvYearSteps = "RAFTVIP_YEAR_STEPS"
	EnvYearSeeds = "RAFTVIP_YEAR_SEEDS"
	// EnvYearSeed replays one year.
	EnvYearSeed = "RAFTVIP_YEAR_SEED"
	// EnvYearProbe is the time between two probes in milliseconds. Probes are most of what a
	// year costs, so that many years at once need a longer one.
	EnvYearProbe = "RAFTVIP_YEAR_PROBE_MS"
)

func number(t *testing.T, env string, usual int) int {
	t.Helper()
	text := os.Getenv(env)
	if text == "" {
		return usual
	}
	return get[int](t)(strconv.Atoi(text))
}

// TestRandomOperatorCommandsKeepTheClusterConsistent is an operator's life with a cluster, drawn by seed. Each step works, or is refused
// in words with nothing changed; after each every node that runs tells what the model holds, and
// promise P1 is judged over all of it. "make year" is the long form.
func TestRandomOperatorCommandsKeepTheClusterConsistent(t *testing.T) {
	netlab.Require(t, netlab.Netns)
	t.Parallel()
	steps, seeds := number(t, EnvYearSteps, 4), number(t, EnvYearSeeds, 2)
	var years []uint64
	if one := os.Getenv(EnvYearSeed); one != "" {
		years = []uint64{get[uint64](t)(strconv.ParseUint(one, 10, 64))}
	}
	for len(years) < seeds && os.Getenv(EnvYearSeed) == "" {
		years = append(years, uint64(rand.Uint32()))
	}
	for _, seed := range years {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { live(t, seed, steps) })
	}
}

// yearVIPs are the addresses of a year: the first two are in the files.
var yearVIPs = []netip.Addr{vip4, netip.MustParseAddr("10.99.0.101"), netip.MustParseAddr("10.99.0.102"), netip.MustParseAddr("10.99.0.103")}

// A year is a cluster, and what its operator has made of it.
type year struct {
	t     *testing.T
	r     *rand.Rand
	c     *Cluster
	m     yearModel
	spare []*netlab.Host
	seq   int // of names and addresses that are new
	// priorities are those of the nodes, by name.
	priorities map[string]int
	refused    int
	// amend adds to the file of a node.
	amend func(n *Node, file string) string
	// elder is a node that is not restarted, or nil.
	elder *Node
}

// yearHolds bounds how long a cluster may take to be as it should after a step.
const yearHolds = 90 * time.Second

// newYear makes members of so many of a cluster's nodes; the hosts of the others are spare.
func newYear(t *testing.T, c *Cluster, seed uint64, nodes int) *year {
	y := &year{t: t, r: rand.New(rand.NewPCG(seed, 365)), c: c, priorities: make(map[string]int)}
	y.amend = func(_ *Node, file string) string { return file }
	for _, n := range c.Nodes[nodes:] {
		y.spare = append(y.spare, n.Host)
	}
	c.Nodes = c.Nodes[:nodes]
	y.m = yearModel{members: make(map[string]yearNode), vips: map[netip.Addr]bool{yearVIPs[0]: true, yearVIPs[1]: true}}
	return y
}

func (y *year) found() {
	for _, n := range y.c.Nodes {
		y.m.members[n.Name] = yearNode{running: true}
		y.priorities[n.Name] = 100
		y.writeFile(n)
	}
	must(y.t, y.c.Begin(bounded(y.t, yearHolds), "--token-uses", "4"))
	y.holds("the beginning")
}

func live(t *testing.T, seed uint64, steps int) {
	nodes := 3 + 2*int(seed%2)
	c := newCluster(t, setup{nodes: nodes + 2, vips: yearVIPs, interval: time.Duration(number(t, EnvYearProbe, 1)) * time.Millisecond})
	t.Logf("seed %d: %d nodes, %d steps; replay with %s=%d %s=%d", seed, nodes, steps, EnvYearSeed, seed, EnvYearSteps, steps)
	y := newYear(t, c, seed, nodes)
	y.found()
	verbs := yearVerbs()
	names := slices.Sorted(maps.Keys(verbs))
	for i := 1; i <= steps; i++ {
		name := names[y.r.IntN(len(names))]
		began := time.Now()
		did := verbs[name](y)
		if did == "" {
			i-- // it cannot be done now
			continue
		}
		y.holds(name)
		t.Logf("%3d %s: %s (%s)", i, name, did, time.Since(began).Round(100*time.Millisecond))
	}
	for _, n := range y.stopped() {
		y.start(n)
	}
	y.holds("the end")
	t.Logf("refused: %d", y.refused)
}

// yearSlow is the time from which on a year says what it has waited for.
const yearSlow = 30 * time.Second

// holds waits until every node that runs tells what the model holds.
func (y *year) holds(after string) {
	y.t.Helper()
	var last error
	began := time.Now()
	defer func() {
		if took := time.Since(began); took > yearSlow {
			y.t.Logf("all was as it should be %s after %s; what was not so last: %v", took.Round(time.Second), after, last)
		}
	}()
	must(y.t, waitFor(bounded(y.t, yearHolds), "all nodes to tell the same after "+after, func() error {
		for _, n := range y.c.Nodes {
			if !y.m.members[n.Name].running {
				continue
			}
			// Asked on the socket, as to start the command costs more than the daemons do.
			var st api.Status
			err := api.NewClient(n.Socket).Call(y.t.Context(), api.PathStatus, struct{}{}, &st)
			if err == nil {
				err = y.m.differs(st)
			}
			if err != nil {
				last = fmt.Errorf("%s, %s: %w", time.Now().UTC().Format(time.TimeOnly), n.Name, err)
				time.Sleep(300 * time.Millisecond)
				return last
			}
		}
		return nil
	}))
}

// writeFile writes the file of a node as it should be; a witness has none.
func (y *year) writeFile(n *Node) {
	ownership := "together"
	if y.m.separate {
		ownership = "separate"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "raft {\n    node_id %s\n    heartbeat_timeout 1s\n    ownership %s\n}\n", n.Name, ownership)
	for i, name := range []string{"web", "db"} {
		fmt.Fprintf(&b, "vrrp_instance %s {\n    interface eth0\n    virtual_router_id %d\n    priority %d\n    virtual_ipaddress {\n        %s/24\n    }\n}\n",
			name, 51+i, y.priorities[n.Name], yearVIPs[i])
	}
	n.Config = get[string](y.t)(n.WriteFile("raftvip.conf", y.amend(n, b.String())))
}

// does runs a command that works or is refused in words.
func (y *year) does(n *Node, args ...string) (out string, ok bool) {
	y.t.Helper()
	r := get[Result](y.t)(n.Run(y.t.Context(), args...))
	if r.Code != 0 {
		y.refused++
		if !strings.Contains(r.Stderr, "error: ") {
			y.t.Errorf("raftvip %s is refused without a word: %v", strings.Join(args, " "), r)
		}
		return "refused: " + strings.TrimSpace(r.Stderr), false
	}
	return strings.TrimSpace(r.Stdout), true
}

func (y *year) nodes(which func(yearNode) bool) []*Node {
	return slices.DeleteFunc(slices.Clone(y.c.Nodes), func(n *Node) bool { return !which(y.m.members[n.Name]) })
}

func (y *year) stopped() []*Node { return y.nodes(func(n yearNode) bool { return !n.running }) }

// any is a node of these, nil if there is none.
func (y *year) any(nodes []*Node) *Node {
	if len(nodes) == 0 {
		return nil
	}
	return nodes[y.r.IntN(len(nodes))]
}

// some is a node that runs.
func (y *year) some() *Node { return y.any(y.nodes(func(n yearNode) bool { return n.running })) }

// spareable is a node that runs and is not needed for a majority, or nil.
func (y *year) spareable() *Node {
	if !y.m.quorum(1) {
		return nil
	}
	return y.any(y.restartable())
}

func (y *year) restartable() []*Node {
	return slices.DeleteFunc(y.nodes(func(n yearNode) bool { return n.running }), func(n *Node) bool { return n == y.elder })
}

func (y *year) set(n *Node, change func(*yearNode)) {
	m := y.m.members[n.Name]
	change(&m)
	y.m.members[n.Name] = m
}

func (y *year) start(n *Node) {
	y.t.Helper()
	must(y.t, n.Start())
	must(y.t, n.WaitServing(y.t.Context()))
	y.set(n, func(m *yearNode) { m.running = true })
}

func (y *year) kill(n *Node) {
	y.t.Helper()
	must(y.t, n.Kill())
	y.set(n, func(m *yearNode) { m.running = false })
}

// join has a node with an empty data directory join by a new token, and starts it.
func (y *year) join(n *Node, args ...string) {
	y.t.Helper()
	must(y.t, os.RemoveAll(n.DataDir))
	ticket := get[Ticket](y.t)(TicketFrom(run(y.t, y.some(), "token", "create")))
	must(y.t, n.Join(bounded(y.t, yearHolds), ticket, args...))
	y.start(n)
}

// forget takes a node that is no member any more from the cluster; its host is free.
func (y *year) forget(n *Node) {
	y.t.Helper()
	if n.Running() {
		must(y.t, n.Kill())
	}
	must(y.t, os.RemoveAll(n.DataDir))
	delete(y.m.members, n.Name)
	y.c.Nodes = slices.DeleteFunc(y.c.Nodes, func(o *Node) bool { return o == n })
	y.spare = append(y.spare, n.Host)
}

// newcomer is a node on a free host, or nil.
func (y *year) newcomer() *Node {
	if len(y.spare) == 0 || len(y.m.members) >= 5 {
		return nil
	}
	h := y.spare[0]
	y.spare = y.spare[1:]
	y.seq++
	n := y.c.NewNode(h, fmt.Sprintf("new%d", y.seq))
	y.priorities[n.Name] = 100
	y.c.Nodes = append(y.c.Nodes, n)
	return n
}

// reload has one node propose what all files say now.
func (y *year) reload() (string, bool) {
	for _, n := range y.c.Nodes {
		if !y.m.members[n.Name].witness {
			y.writeFile(n)
		}
	}
	by := y.any(y.nodes(func(n yearNode) bool { return n.running && !n.witness }))
	if by == nil {
		return "", false
	}
	said, ok := y.does(by, "reload")
	if !ok {
		return said, false
	}
	for _, n := range y.nodes(func(n yearNode) bool { return n.running && !n.witness }) {
		if _, ok := y.does(n, "reload"); !ok {
			y.t.Errorf("%s does not take the file that %s has taken", n.Name, by.Name)
		}
	}
	return said, true
}
