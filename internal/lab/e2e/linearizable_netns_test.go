package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http/httptrace"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// EnvSeed is the seed of a random test, to replay its faults.
const EnvSeed = "RAFTVIP_SEED"

func seeded(t *testing.T) uint64 {
	seed := number(t, EnvSeed, int(rand.Uint32()))
	t.Logf("replay with %s=%d", EnvSeed, seed)
	return uint64(seed)
}

// operators change a cluster at the same time, and keep the history of it.
type operators struct {
	t        *testing.T
	c        *Cluster
	vips     []netip.Addr
	newcomer *Node             // is admitted and removed, and never runs
	states   map[uint64]string // as read, by version

	mu      sync.Mutex
	history []porcupine.Operation
}

// TestConcurrentChangesAreLinearizable: addresses, drains, members and a setting are changed at all nodes at once
// while leaders die, freeze and are cut off. What the operators were told fits one order of their
// requests, so no acknowledged change is lost, and after each fault all nodes have the same bytes.
func TestConcurrentChangesAreLinearizable(t *testing.T) {
	c := newCluster(t, setup{nodes: 4, vips: yearVIPs, interval: 10 * time.Millisecond})
	o := &operators{t: t, c: c, vips: yearVIPs[1:], newcomer: c.Nodes[3], states: map[uint64]string{}}
	c.Nodes = c.Nodes[:3]
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	ticket := get[Ticket](t)(TicketFrom(run(t, c.Nodes[0], "token", "create", "--uses", "100")))
	seed := seeded(t)
	for round, fault := range o.faults() {
		leader := owner(t, c, nil)
		ctx, stop := context.WithCancel(t.Context())
		var working sync.WaitGroup
		t.Cleanup(working.Wait)
		for i := range 2 * len(c.Nodes) {
			r := rand.New(rand.NewPCG(seed, uint64(round<<8|i)))
			working.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond) {
					o.change(r, c.Nodes[i/2])
				}
			})
		}
		working.Go(func() { o.comeAndGo(ctx, ticket) })
		time.Sleep(700 * time.Millisecond)
		must(t, fault.inject(leader))
		time.Sleep(1500 * time.Millisecond)
		must(t, fault.heal(leader))
		time.Sleep(700 * time.Millisecond)
		stop()
		working.Wait()
		o.readAll()
	}
	o.judge()
}

type leaderFault struct{ inject, heal func(leader *Node) error }

func (o *operators) faults() []leaderFault {
	lab := o.c.Lab
	start := func(n *Node) error { return n.Start() }
	reconnect := func(*Node) error { return lab.Heal() }
	all := func(do func(*Node) error) func(*Node) error {
		return func(*Node) error { return errors.Join(do(o.c.Nodes[0]), do(o.c.Nodes[1]), do(o.c.Nodes[2])) }
	}
	return []leaderFault{
		{(*Node).Kill, start},
		{func(n *Node) error { return n.Daemon().Stop() }, func(n *Node) error { return n.Daemon().Cont() }},
		{func(n *Node) error { return lab.Isolate(n.Host) }, reconnect},
		{func(n *Node) error { return all(func(from *Node) error { return lab.Cut(from.Host, n.Host) })(n) }, reconnect},
		{func(n *Node) error { _, err := n.Stop(); return err }, start},
		{all((*Node).Kill), all(start)},
	}
}

// valueOf is the value of a register that says yes or no.
func valueOf(yes bool) string {
	if yes {
		return "yes"
	}
	return ""
}

// change makes one random request at a node.
func (o *operators) change(r *rand.Rand, at *Node) {
	vip := o.vips[r.IntN(len(o.vips))]
	address := api.VIPRequest{Prefix: netip.PrefixFrom(vip, 24), Dev: "eth0", Force: true}
	switch draw := r.IntN(20); {
	case draw < 9:
		o.ask(at, api.PathVIPAdd, address, request{vip.String(), "", "yes"}, state.CodeAddressInUse)
	case draw < 17:
		o.ask(at, api.PathVIPDel, address, request{vip.String(), "yes", ""}, state.CodeNotFound)
	case draw < 19:
		name, drained := o.c.Nodes[0].Name, r.IntN(2) == 0
		o.ask(at, api.PathDrain, api.DrainRequest{Node: name, Drained: drained, Force: true}, request{"drain", anything, valueOf(drained)}, "")
	default:
		heartbeat := time.Duration(301+r.IntN(99)) * time.Millisecond
		o.ask(at, api.PathConfig, api.ConfigureRequest{Configuration: state.Configuration{Heartbeat: heartbeat}, Force: true}, request{"heartbeat", anything, heartbeat.String()}, "")
	}
}

// comeAndGo has the newcomer join and be removed in turn, until a join fails.
func (o *operators) comeAndGo(ctx context.Context, ticket Ticket) {
	for n := o.newcomer; ctx.Err() == nil; time.Sleep(300 * time.Millisecond) {
		o.ask(o.c.Nodes[1], api.PathRemove, api.NodeRequest{Node: n.Name}, request{"member", "yes", ""}, state.CodeNotFound)
		if err := os.RemoveAll(n.DataDir); err != nil {
			o.t.Error(err)
		}
		called := boottime.Now()
		if _, err := n.Must(o.t.Context(), "join", ticket.Host, "--token", ticket.Token, "--name", n.Name); err != nil {
			o.record(request{"member", "", "yes"}, uncertain, called)
			return // the search for an order is exponential in the number of these
		}
		o.record(request{"member", "", "yes"}, carriedOut, called)
	}
}

// ask records a request. mismatch is the code of the refusal that tells of the register's value.
// Any other refusal claims that nothing has changed: it is left out, so that a change shows.
func (o *operators) ask(at *Node, path string, body any, r request, mismatch string) {
	called := boottime.Now()
	err := api.NewClient(at.Socket).Call(o.t.Context(), path, body, new(json.RawMessage))
	refusal, refused := errors.AsType[*state.Refusal](err)
	switch {
	case err == nil:
		o.record(r, carriedOut, called)
	case errors.Is(err, api.ErrNoDaemon):
	case !refused || refusal.Code == state.CodeUncertain || refusal.Code == "error":
		o.record(r, uncertain, called)
	case refusal.Code == mismatch:
		o.record(r, mismatched, called)
	}
}

func (o *operators) record(r request, result reply, called time.Duration) {
	returned := boottime.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.history = append(o.history, operation(r, result, int64(called), int64(returned)))
}

// mustBeAsBefore fails if any node has shown other bytes for the same version of the state.
func (o *operators) mustBeAsBefore(n *Node, dump json.RawMessage) {
	var s state.State
	must(o.t, json.Unmarshal(dump, &s))
	if before, seen := o.states[s.Version]; seen && before != string(dump) {
		o.t.Fatalf("P4: %s has other bytes for version %d:\n%s\nand not\n%s", n.Name, s.Version, dump, before)
	}
	o.states[s.Version] = string(dump)
}

// readAll reads every register. A node's own state may lag, so a change is committed first, and
// then all nodes must come to have the same bytes.
func (o *operators) readAll() {
	t, called := o.t, boottime.Now()
	netlab.MustWait(t, time.Minute, "a change to be committed", func() error {
		return api.NewClient(o.c.Nodes[0].Socket).Call(t.Context(), api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, &api.Token{})
	})
	dumps := make([]string, len(o.c.Nodes))
	netlab.MustWait(t, time.Minute, "the same state on all nodes", func() error {
		clear(dumps)
		for i, n := range o.c.Nodes {
			for _, path := range []string{api.PathDebugState, api.PathTokens, api.PathHistory} {
				var part json.RawMessage
				if err := api.NewClient(n.Socket).Call(t.Context(), path, struct{}{}, &part); err != nil {
					return err
				}
				if path == api.PathDebugState {
					o.mustBeAsBefore(n, part)
				}
				dumps[i] += string(part)
			}
			if dumps[i] != dumps[0] {
				return fmt.Errorf("P4: %s has\n%s\nand not\n%s", n.Name, dumps[i], dumps[0])
			}
		}
		return nil
	})
	var s state.State
	must(t, json.NewDecoder(strings.NewReader(dumps[0])).Decode(&s))
	read := func(register, value string) { o.record(request{register, value, value}, carriedOut, called) }
	for _, vip := range o.vips {
		_, _, there := s.AddressOf(vip)
		read(vip.String(), valueOf(there))
	}
	read("drain", valueOf(slices.ContainsFunc(s.SortedNodes(), func(n state.NodeRecord) bool { return n.Drained })))
	read("member", valueOf(len(s.Nodes) > len(o.c.Nodes)))
	if s.Heartbeat.Configured == 300*time.Millisecond { // as founded
		read("heartbeat", "")
	} else {
		read("heartbeat", s.Heartbeat.Configured.String())
	}
}

// judge checks each register, and shows the history of one that fits no order.
func (o *operators) judge() {
	changes := 0
	for _, history := range registers.Partition(o.history) {
		var lines strings.Builder
		counts := map[any]int{}
		for _, op := range history {
			fmt.Fprintf(&lines, "%d to %d µs: %s\n", op.Call/1000, op.Return/1000, registers.DescribeOperation(op.Input, op.Output))
			if r := op.Input.(request); r.expect != r.set {
				counts[op.Output]++
			}
		}
		changes += counts[carriedOut]
		o.t.Logf("%s: %v", history[0].Input.(request).register, counts)
		if verdict := porcupine.CheckOperationsTimeout(registers, history, 2*time.Minute); verdict != porcupine.Ok {
			o.t.Errorf("not linearizable (%s):\n%s", verdict, &lines)
		}
	}
	if changes < len(o.faults()) {
		o.t.Errorf("%d changes were made: too few to judge", changes)
	}
}

// TestAddressAddedDuringAReload: a reload asks the network about its new addresses for 0.6 s, and
// then writes the whole list. What was added meanwhile has to stay.
func TestAddressAddedDuringAReload(t *testing.T) {
	c := newFormed(t, setup{nodes: 1})
	n := c.Nodes[0]
	file := state.Configuration{Instances: []state.Instance{{
		Name: "V", FromFile: true, Addresses: []state.Address{{Prefix: netip.PrefixFrom(yearVIPs[1], 24), Dev: "eth0"}},
	}}}
	reloaded := make(chan error, 1)
	go func() {
		reloaded <- api.NewClient(n.Socket).Call(t.Context(), api.PathConfig, api.ConfigureRequest{Configuration: file}, &api.Configured{})
	}()
	time.Sleep(100 * time.Millisecond)
	err := api.NewClient(n.Socket).Call(t.Context(), api.PathVIPAdd, api.VIPRequest{Prefix: netip.PrefixFrom(yearVIPs[2], 24), Force: true}, &api.Done{})
	must(t, errors.Join(err, <-reloaded))
	list := run(t, n, "vip", "list")
	for _, vip := range yearVIPs[:3] {
		if !strings.Contains(list, vip.String()) {
			t.Errorf("%v is lost:\n%s", vip, list)
		}
	}
}

// TestAddressCommittedLateSurvivesAReload: the caller of "vip add" gives up while its entry is on
// the way to the voters. A reload that begins then must not write its list without the address.
func TestAddressCommittedLateSurvivesAReload(t *testing.T) {
	c := newCluster(t, setup{nodes: 2})
	leader, voter := c.Nodes[0], c.Nodes[1]
	leader.Config = get[string](t)(leader.WriteFile("raftvip.conf", "raft {\n heartbeat_timeout 3s\n tiebreak off\n}\n")) // a commit must need the voter
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	owner(t, c, leader)
	must(t, c.Lab.Delay(leader.Host, voter.Host, 600*time.Millisecond))
	client, added := api.NewClient(leader.Socket), netip.PrefixFrom(yearVIPs[1], 24)
	impatient, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	impatient = httptrace.WithClientTrace(impatient, &httptrace.ClientTrace{WroteHeaders: func() { time.AfterFunc(100*time.Millisecond, giveUp) }})
	if client.Call(impatient, api.PathVIPAdd, api.VIPRequest{Prefix: added, Force: true}, &api.Done{}) == nil {
		t.Fatal("the address was committed in less than the delay")
	}
	must(t, client.Call(t.Context(), api.PathConfig, api.ConfigureRequest{Force: true}, &api.Configured{}))
	must(t, c.Lab.Heal())
	netlab.MustWait(t, 10*time.Second, "the added address", func() error {
		if list := run(t, leader, "vip", "list"); !strings.Contains(list, added.String()) {
			return fmt.Errorf("%v is lost:\n%s", added, list)
		}
		return nil
	})
}
