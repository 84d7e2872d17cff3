package tiebreak_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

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
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCloud(t, []string{daemontest.File(100), twoGroups, removesFirst}[seed%3], func(p cloudPair) {
				dice := rand.New(rand.NewPCG(uint64(seed), 0))
				for range 3 {
					(&badDay{cloudPair: p, dice: dice}).live()
				}
			})
		})
	}
}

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
	d.AwaitHealthy(d.a, d.b)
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

// served returns an error if a node could serve an address that no such node has.
func (d *badDay) served() error {
	i := slices.IndexFunc(d.Machines, d.canServe)
	if i < 0 {
		return nil
	}
	for _, g := range d.Machines[i].Status().Groups {
		for _, a := range g.Addresses {
			switch holder := d.Cloud.Holder(a.Prefix.Addr()); {
			case d.canServe(holder):
			case slices.Contains(d.lostInSplit, holder) && (warns(d.Machines[i], movedAway) || warns(d.Machines[i], stillListed)):
				d.t.Log("excused: the node that took the address in a split has died, and the status names the remedy")
			default:
				return fmt.Errorf("%v goes to %v, and %v is %s: %s", a.Prefix, holder, d.Machines[i], g.State, g.Why)
			}
		}
	}
	return nil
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
