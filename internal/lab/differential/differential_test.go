package differential

import (
	"maps"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// TestMain uses one processor. In virtual time a second one only waits.
func TestMain(m *testing.M) {
	runtime.GOMAXPROCS(1)
	m.Run()
}

// patchedRuntime is set in the build of internal/lab/cmd/sim.
var patchedRuntime bool

func playable(s Sequence) bool {
	return patchedRuntime || !slices.ContainsFunc(s.steps, func(s step) bool { return s.patched })
}

func parse(t *testing.T, text string) Sequence {
	t.Helper()
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestFormerFindings has sequences in which a pair was worse than VRRP. Each runs on a new pair.
// With -short, one runs for each tie-breaker.
func TestFormerFindings(t *testing.T) {
	sequences := map[string]string{
		"bursts of announcements do not add up":                   "one LAN: n1 is killed; n1 is restarted",
		"a standby knows that its link has returned":              "one LAN: n2 loses its carrier and address; after 1.5s n2 regains its carrier and address; after 100ms n1 is killed",
		"a lost question does not slow the gateway":               "no forwarding: n2 loses its carrier and address; n1 loses power",
		"an owner without clients hands over in time":             "own cable: n2 sends nothing",
		"the patrol leaves frames for a takeover":                 "own cable: the tie-breaker is tested; n2 loses power",
		"the patrol resumes when its link returns":                "own cable: n1 loses its carrier; n1 regains its carrier; after 50ms n2 sends nothing",
		"a thawed owner does not claim its old lease":             "two groups: n1 freezes; the check of n1 fails",
		"it gets the address back":                                "own cable: n2 receives nothing",
		"proxy ARP does not hide such an owner":                   "two LANs: the gateway does proxy ARP; the port of n1 is blocked",
		"status knows of a standby without clients":               "own cable: the port of n1 is blocked; n2 loses power",
		"status knows of a standby without one LAN":               "two LANs: n1 loses its carrier; n2 loses power",
		"a lone node that starts reads its log in time":           "two LANs: n2 loses its carrier and address on the second link; n1 loses power; n2 is killed; n2 is restarted",
		"a release ends when its voter is removed":                "IPv6: the addresses are transferred; the port of n2 is blocked; n1 is lost",
		"a standby without a disk replaces an owner that stops":   "one LAN: the disk of n2 is read-only; n1 is stopped",
		"a leader that only sends does not bind its peer":         "two groups: n2 receives nothing; n1 receives nothing",
		"nor does it bind a peer without a disk":                  "two groups: n1 sends nothing; after 441ms n1 sends again; after 215ms n1 receives nothing; after 277ms the disk of n2 is read-only",
		"status follows a link that fails":                        "two LANs: n2 loses its carrier; n1 loses its carrier and address; n1 freezes",
		"the gateway is found when a link returns":                "no forwarding: n2 is stopped; n2 is started; after 136ms n2 loses its carrier and address; n1 dies for good",
		"a peer that connects is dialled at once":                 "two groups: n2 freezes; the check of n1 fails; after 24ms the tie-breaker is set",
		"a test sends no frame beyond the budget":                 "no forwarding: n2 loses its carrier and address; after 182ms the ports are isolated; after 38ms n2 regains its carrier and address",
		"a new process of the peer is greeted at once":            "no forwarding: n2 is killed; n1 freezes; n2 is restarted; after 300ms n1 thaws; after 1.4s n2 is killed",
		"a stand-in needs no disk":                                "IPv6: the disk of n2 is read-only; after 488ms n2 freezes; after 279ms n2 thaws; n1 freezes",
		"no budget ends a new owner's lease":                      "no forwarding at 100ms: n2 loses power",
		"nor that of an owner whose standby dies":                 "no forwarding at 100ms: n1 loses power",
		"a pulled cable is no pause":                              "one LAN at auto: n2 loses its carrier twice",
		"another pair does not hold back a standby":               "one LAN with a second pair: n5 loses power; n1 loses power",
		"a removed node with the lower ID yields":                 "one LAN: n1 is removed and returns",
		"port security drops the probes":                          "no forwarding with port security: n2 loses power",
		"only the gateway passes advertisements":                  "one LAN with strict port security: the daemons' port is blocked; n1 loses power",
		"an owner without a disk outlasts its standby":            "register: the disk of n1 is read-only; n2 loses power",
		"and a lapse of its lease":                                "register: the register is slow; the disk of n1 is read-only; after 119ms n2 loses power",
		"a test leaves the frames to a node that boots alone":     "own cable: the rack loses power; the rack boots; after 325ms n2 loses power",
		"of two nodes without clients, the first one back serves": "two LANs with heartbeats on the first: n1 sends nothing; the port of n2 is blocked",
		"probes alone follow a short timeout":                     "one LAN at 30ms: the switch drops VRRP too; the daemons' port is blocked; n1 loses power",
		"a lone boot stays within the budget":                     "one LAN: the rack loses power; the rack boots; after 1.337s n2 is lost",
		"the owner dies while the timeout falls":                  "one LAN at auto: the timeout rises and falls; after 1ms n1 loses power",
		"a leader that hears only its second link gives way":      "two LANs with heartbeats on the first: the check of n1 fails; the check of n1 recovers; after 544ms n2 receives nothing",
		"a node that boots in that change takes over":             "one LAN at auto: the timeout rises and falls; after 260ms n1 sends nothing; after 76ms n1 loses power; after 98ms n1 boots; after 121ms the port of n2 is blocked",
		"it also outlasts a clean stop":                           "register: the disk of n1 is read-only; n2 is stopped",
		"status notices the owner's second port":                  "two LANs with heartbeats on the first: the port of n1 is blocked on the second link",
		"status notices the standby's second port":                "two LANs with heartbeats on the first: the port of n2 is blocked on the second link",
		"the pair knows of a gateway that failed earlier":         "one LAN: the gateway fails; n2 loses power",
		"a LAN for VRRP lets a standby take over":                 "no forwarding with port security: the switch passes only VRRP; the tie-breaker is tested; n2 loses power",
		"and keeps one owner in one-way loss":                     "one LAN: the switch passes only VRRP; the peer does not hear n2",
		"an owner without a disk refuses a change":                "register: n1 is drained; the disk of n2 is read-only",
		"a burst makes room for a slow gateway":                   "no forwarding: n2 is killed; the gateway is slow; n2 is restarted; after 145ms n1 loses power",
		"the poll leaves a slow gateway to the lease":             "one LAN: the gateway is slow; n1 receives nothing",
		"a router that leaves unheard renews no lease":            "routers: the ports are isolated; after 1.07s n2 loses its carrier and address on the second link",
		"an outage within a test does not end the polls":          "own cable: the gateway fails; the gateway returns; after 1.2s the gateway fails; after 3s the gateway returns; the gateway fails; n2 loses power",
		"the gateway returns for both nodes":                      "two LANs: the gateway fails; n1 loses its carrier and address on the second link; after 163ms the gateway returns",
		"nodes that boot find each other through the gateway":     "own cable: the ports are isolated; the rack loses power",
		"the poll follows the gateway's address":                  "own cable: the gateway gets a new MAC address; the tie-breaker is set",
		"a late answer does not pass the test":                    "one LAN at 30ms: the gateway is slow; the tie-breaker is tested; n1 loses power",
		"a deaf standby does not revive the gateway":              "no forwarding: the gateway fails; n1 receives nothing",
		"a standby patrols from its start":                        "own cable: n1 is stopped; the port of n2 is blocked",
		"a leader that appears ends the start-up hold":            "one LAN: n1 is stopped; n2 loses its carrier; the check of n2 fails; n1 is started; after 273ms n2 regains its carrier",
		"a slow start finds the gateway at once":                  "one LAN at 30ms: n2 is killed; the disk of n2 is slow; the port of n1 is blocked",
	}
	played := map[bool]bool{} // by layout.register
	for _, name := range slices.Sorted(maps.Keys(sequences)) {
		s := parse(t, sequences[name])
		if !playable(s) || testing.Short() && played[s.layout.register] {
			continue
		}
		played[s.layout.register] = true
		t.Run(name, func(t *testing.T) {
			if finding, _ := Play(t, s); finding != nil {
				t.Errorf("%v\n%v", s, finding)
			}
		})
	}
}

// TestSampleOfSequences is a small part of "make sim-vrrp". Raft's timers are not seeded here, so it
// has no events that follow within a takeover.
func TestSampleOfSequences(t *testing.T) {
	const every = 701
	var sample []Sequence
	for i, s := range Short() {
		if i%every == 0 && playable(s) {
			sample = append(sample, s)
		}
	}
	if testing.Short() {
		sample = sample[:1]
	}
	for _, f := range PlayAll(t, sample, t.Output(), nil) {
		t.Error(f.Shrink(t))
	}
}

// A deaf owner keeps the address while it believes that both nodes miss the gateway. The outages end at
// several phases of the poll.
func TestGatewayOutageDoesNotReachIntoTheNextSequence(t *testing.T) {
	deaf := parse(t, "one LAN: n1 receives nothing")
	gateway := parse(t, "one LAN: the gateway fails").steps[0].event
	inWorld(t, deaf.layout, func(w *world) {
		for _, outage := range []time.Duration{2600 * time.Millisecond, 2900 * time.Millisecond, 3300 * time.Millisecond} {
			w.apply(gateway, false)
			w.wait(outage)
			w.apply(gateway, false)
			if finding := w.play(deaf, nil); finding != nil {
				t.Errorf("after an outage of %v: %v", outage, finding)
				return
			}
		}
	})
}

func TestSequencesAreReadAsTheyArePrinted(t *testing.T) {
	for number := range perLayout * len(layouts) {
		s := Longer(number)
		s.steps[0].after = 0
		if again := parse(t, s.String()); !slices.Equal(again.steps, s.steps) {
			t.Fatalf("%v is read as %v", s, again)
		}
	}
	for _, text := range []string{"two moons: n1 boots", "one LAN: n1 boots", "one LAN: n1 is killed; n1 is stopped", "one LAN: after tea n1 is killed"} {
		if s, err := Parse(text); err == nil {
			t.Errorf("%q is read as %v", text, s)
		}
	}
}

func TestShrinkKeepsOnlyWhatFails(t *testing.T) {
	long := parse(t, "one LAN: the gateway fails; after 5ms n1 is killed; after 20ms the gateway returns; after 9ms n2 is stopped; after 1s n1 is restarted")
	got := long.shrink(func(s Sequence) bool {
		return strings.Contains(s.String(), "n1 is killed") && strings.Contains(s.String(), "after 9ms n2 is stopped")
	})
	if want := "one LAN: n1 is killed; after 9ms n2 is stopped"; got.String() != want {
		t.Errorf("%v, want %s", got, want)
	}
}

func TestOwnerOfThreeHandsOverWhenItsPortIsBlocked(t *testing.T) {
	s := parse(t, "own cable: the port of n2 is blocked")
	inWorld(t, s.layout, func(w *world) {
		if err := w.machines[2].Join(w.machines[0], daemontest.JoinOptions{}); err != nil {
			t.Fatal(err)
		}
		w.start(2)
		w.daemons.AwaitVoters(w.machines...)
		w.wait(5 * time.Second)
		for _, want := range w.machines[:2] { // the port is blocked, and forwards again
			w.apply(s.steps[0].event, false)
			w.wait(5 * Timeout)
			if want == w.machines[1] {
				w.wait(4 * time.Second) // the move back waits for the master-down interval
			}
			if got := w.daemons.Owner(w.addr(0, firstVirtual)); got != want {
				t.Errorf("%v answers, want %v", got, want)
			}
		}
	})
}
