package tiebreak_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// TestCloudPairSettlesAfterRandomFaults overlaps faults of the nodes and of the provider. The provider recovers first,
// and a node that can serve must then get each address. RAFTVIP_CLOUD_SEEDS is the number of seeds, each of which is a subtest.
func TestCloudPairSettlesAfterRandomFaults(t *testing.T) {
	seeds, err := strconv.Atoi(os.Getenv("RAFTVIP_CLOUD_SEEDS"))
	if err != nil {
		seeds = testutil.Size(2, 1)
	}
	twoGroups := "raft {\n ownership separate\n}\n" + daemontest.File(100) + strings.NewReplacer("WEB", "API", "51", "52", ".100", ".101").Replace(daemontest.File(100))
	var ran int
	excused := map[excuse][]int{}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCloud(t, []string{daemontest.File(100), twoGroups, removesFirst}[seed%3], func(p cloudPair) {
				dice := rand.New(rand.NewPCG(uint64(seed), 0))
				ran++
				for range 3 {
					day := badDay{cloudPair: p, dice: dice}
					day.live()
					for _, e := range day.excuses {
						excused[e] = append(excused[e], seed)
					}
				}
			})
		})
	}
	for _, e := range []excuse{holderDiedInSplit, failedTakeover} {
		needing := slices.Compact(excused[e])
		t.Logf("%d seeds, %d of them with the excuse %s: %v", ran, len(needing), e.name, needing)
		if most := (seeds + e.oneIn - 1) / e.oneIn; len(needing) > most {
			t.Errorf("at most %d seeds may need that excuse", most)
		}
	}
}

// An excuse is a limit that the manual states. At most one in oneIn seeds may need it.
type excuse struct {
	name  string
	oneIn int
}

var (
	// A survivor never takes an address back from a silent peer (docs/known-issues.md). Its status must advise a restart,
	// and that restart must end the outage.
	holderDiedInSplit = excuse{"holder-died-in-split", 10}
	// A node that could not announce the addresses is avoided for a while (docs/troubleshooting.md). Clients must be served
	// meanwhile, and the status must be healthy after the first pause.
	failedTakeover = excuse{"failed-takeover", 30}
)

// A badDay is one round of random faults.
type badDay struct {
	cloudPair
	dice     *rand.Rand
	repairs  []func()
	isolated []*daemontest.Machine
	// split is set once the nodes have lost each other, and lostInSplit has the machines that failed after that.
	split       bool
	lostInSplit []*daemontest.Machine
	apiFails    bool
	// excuses are those that the round has needed.
	excuses []excuse
}

func (d *badDay) live() {
	for range 1 + d.dice.IntN(4) {
		time.Sleep(time.Duration(d.dice.IntN(8000)) * time.Millisecond)
		if d.dice.IntN(5) < 2 {
			d.failProvider()
		} else {
			d.failNode()
		}
	}
	if d.apiFails {
		time.Sleep(time.Minute)
		d.rests(time.Duration(d.dice.IntN(120)) * time.Second)
		d.Say("the provider works again")
		d.Cloud.Set(daemontest.CloudWorks)
	}
	time.Sleep(recovery)
	if survivor := d.awaitsRestart(); survivor != nil {
		d.excuses = append(d.excuses, holderDiedInSplit)
		d.Say("excused as %s; restarting %v", holderDiedInSplit.name, survivor)
		survivor.Stop()
		survivor.Start()
		time.Sleep(recovery)
	}
	d.Await(0, d.served)
	time.Sleep(time.Minute - recovery)
	d.rests(time.Minute)
	for _, m := range d.Machines {
		if d.canServe(m) && warns(m, stillListed) {
			d.t.Fatalf("%v doubts the provider's list two minutes after the last fault", m)
		}
	}
	for _, repair := range d.repairs {
		repair()
	}
	time.Sleep(time.Minute)
	d.Await(0, d.agrees)
	if slices.ContainsFunc(d.Machines, remembersFailedTakeover) {
		d.excuses = append(d.excuses, failedTakeover)
		d.Say("excused as %s", failedTakeover.name)
		time.Sleep(policy.MinRetryPause - time.Minute)
		d.Await(0, d.agrees)
	}
	d.AwaitHealthy(d.a, d.b)
}

func remembersFailedTakeover(m *daemontest.Machine) bool {
	return slices.ContainsFunc(m.Status().Nodes, func(n api.Node) bool { return strings.Contains(n.MissingWhy, "not announced") })
}

func (d *badDay) rests(period time.Duration) {
	d.Cloud.Counts()
	time.Sleep(period)
	moves, requests := d.Cloud.Counts()
	// Half of Hetzner's limit, which is one request a second.
	if allowed := 8 + int(period.Seconds())/2; moves > 0 || requests > allowed {
		d.t.Fatalf("%d moves and %d requests in %v, a minute after the last fault", moves, requests, period)
	}
}

func (d *badDay) canServe(m *daemontest.Machine) bool {
	return m != nil && m.Running() && !slices.Contains(d.isolated, m)
}

// unserved returns a node that can serve, and the addresses that no such node has.
func (d *badDay) unserved() (survivor *daemontest.Machine, addresses []netip.Addr) {
	i := slices.IndexFunc(d.Machines, d.canServe)
	if i < 0 {
		return nil, nil
	}
	for _, g := range d.Machines[i].Status().Groups {
		for _, a := range g.Addresses {
			if !d.canServe(d.Cloud.Holder(a.Prefix.Addr())) {
				addresses = append(addresses, a.Prefix.Addr())
			}
		}
	}
	return d.Machines[i], addresses
}

// served returns an error if a node could serve an address that no such node has.
func (d *badDay) served() error {
	if survivor, addresses := d.unserved(); len(addresses) > 0 {
		return fmt.Errorf("%v goes to %v, and %v says %q", addresses[0], d.Cloud.Holder(addresses[0]), survivor, survivor.Status().Warnings)
	}
	return nil
}

// awaitsRestart returns the survivor if holderDiedInSplit explains every unserved address, or nil.
func (d *badDay) awaitsRestart() *daemontest.Machine {
	survivor, addresses := d.unserved()
	unexplained := func(a netip.Addr) bool { return !slices.Contains(d.lostInSplit, d.Cloud.Holder(a)) }
	if len(addresses) == 0 || slices.ContainsFunc(addresses, unexplained) {
		return nil
	}
	if advisesRestart := warns(survivor, movedAway) || warns(survivor, stillListed); !advisesRestart {
		return nil
	}
	return survivor
}

func (d *badDay) failProvider() {
	if d.dice.IntN(3) == 0 {
		d.Cloud.Assign(daemontest.VIP, []string{"", stranger}[d.dice.IntN(2)])
		return
	}
	fault := daemontest.CloudFails + daemontest.CloudFault(d.dice.IntN(int(daemontest.CloudLags)))
	d.Say("fault %d of the API", fault)
	d.Cloud.Set(fault)
	d.apiFails = true
}

func (d *badDay) failNode() {
	i, kind := d.dice.IntN(2), d.dice.IntN(6)
	m, other := d.Machines[i], d.Machines[1-i]
	d.Say("fault %d on %v", kind, m)
	switch {
	case kind == 0:
		d.split, d.repairs = true, append(d.repairs, m.CutFrom(other))
	case kind == 1:
		d.split, d.repairs = true, append(d.repairs, d.Net.Cut(daemontest.Direction{From: m.IP, To: other.IP}))
	case kind == 2:
		d.isolated, d.repairs = append(d.isolated, m), append(d.repairs, m.Isolate())
	case !m.Running():
	case kind == 3:
		d.repairs = append(d.repairs, m.PowerOff())
	case kind == 4:
		m.Stop()
		m.Start()
	default:
		d.beginTransfer(m)
	}
	if d.split && !d.canServe(m) {
		d.lostInSplit = append(d.lostInSplit, m)
	}
}
