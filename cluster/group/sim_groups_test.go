package group

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
)

// simAddresses are dealt among the groups of simNames, of which some come and go.
var (
	simAddresses = []netip.Addr{simVIP, simVIP.Next(), simVIP.Next().Next(), simVIP.Next().Next().Next()}
	simNames     = []string{state.DefaultGroup, "a", "b", "c"}
)

// TestSimulationOfGroups has addresses move between groups, and groups begin and end, while
// their owners and the default group's leader are cut off, frozen, late and restarted. One
// checker judges each address over all groups.
func TestSimulationOfGroups(t *testing.T) {
	faults, err := strconv.Atoi(os.Getenv("RAFTVIP_SIM_FAULTS"))
	if err != nil {
		faults = testutil.Size(simFaults, simBatch)
	}
	seed := simSeed(t)
	var mu sync.Mutex
	total := simStats{kinds: map[string]int{}}
	t.Run("all", func(t *testing.T) {
		const epoch = simEpoch / 5
		for i := 0; i*epoch < faults; i++ {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				t.Parallel()
				got := simulate(t, simOptions{seed: seed + uint64(i), nodes: 3 + i%3/2*2, faults: min(epoch, faults-i*epoch), many: true})
				mu.Lock()
				defer mu.Unlock()
				total.add(got)
			})
		}
	})
	t.Logf("RAFTVIP_SEED=%d: %v", seed, total)
	if total.takes < total.faults/2 {
		t.Errorf("only %d takeovers in %d faults: the faults hardly touch the owners", total.takes, total.faults)
	}
}

// TestSimulationFindsBrokenRulesOfGroups: the same faults must find two owners of an address
// when a rule is not followed. Half of them are of the kind that the rule is for.
func TestSimulationFindsBrokenRulesOfGroups(t *testing.T) {
	testutil.Long(t)
	seed := simSeed(t)
	for _, c := range []struct {
		name  string
		rule  simRule
		often string
	}{
		{"list in the group's own log", listInOwnLog, "behind"},
		{"the owner's word", ownersWord, "stuck"},
		{"an ID is used once", idUsedOnce, "away"},
		{"the lease before the list", listAfterLease, "slow"},
		{"what is left goes first", straysFirst, "stuck"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			for i := range uint64(60) { // most are found by the first
				got := simulate(t, simOptions{seed: seed + i, nodes: 3, faults: 50, many: true, without: c.rule, often: c.often})
				if got.overlaps > 0 {
					t.Logf("found with RAFTVIP_SEED=%d: %v", seed+i, got)
					return
				}
			}
			t.Errorf("no address had two owners")
		})
	}
}

// enlist does what the operators of a cluster with many groups want done, one thing at a
// time, and tells whether there was something.
func (s *sim) enlist(st *state.State, apply func(state.Command)) bool {
	for _, h := range s.hosts {
		if _, ok := st.Nodes[h.id]; !ok {
			node := state.NodeRecord{ID: h.id, Name: h.id, Address: h.name + ":7355"}
			apply(state.Command{Join: &state.JoinCommand{Node: node, Trusted: true, Level: state.FeatureLevel}})
			return true
		}
	}
	s.mu.Lock()
	dealt := s.dealt
	s.mu.Unlock()
	if sameDeal(st.Instances, dealt) {
		return false
	}
	apply(state.Command{Configure: &state.Configuration{Instances: dealt}})
	return true
}

func sameDeal(a, b []state.Instance) bool {
	return slices.EqualFunc(a, b, func(a, b state.Instance) bool {
		return a.Group == b.Group && slices.Equal(a.Addresses, b.Addresses)
	})
}

// deal gives each address to some group, or to none, at random.
func (s *sim) deal(*simHost) { s.dealTo(simNames...) }

// dealTo gives each address to one of these groups, or to none.
func (s *sim) dealTo(names ...string) {
	in := make(map[string][]state.Address)
	for _, ip := range simAddresses {
		if k := s.rng.IntN(len(names) + 1); k < len(names) {
			in[names[k]] = append(in[names[k]], state.Address{Prefix: netip.PrefixFrom(ip, 24)})
		}
	}
	var all []state.Instance
	text := ""
	for _, name := range slices.Sorted(maps.Keys(in)) {
		all = append(all, state.Instance{Name: "vi_" + name, Group: name, Addresses: in[name]})
		text += fmt.Sprintf(" %s:", name)
		for _, a := range in[name] {
			text += fmt.Sprintf(" %d", a.Prefix.Addr().As4()[3])
		}
	}
	s.note("deal%s", text)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dealt = all
}

// toServe is how many hosts are to answer for each address, when all is well.
func (s *sim) toServe() map[netip.Addr]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	want := make(map[netip.Addr]int)
	for _, ip := range simAddresses {
		want[ip] = 0
	}
	for _, in := range s.dealt {
		for _, a := range in.Addresses {
			want[a.Prefix.Addr()] = 1
		}
	}
	return want
}

// anyGroup is one of those that there are, for a fault.
func (s *sim) anyGroup() string {
	var newest *state.State
	for _, h := range s.hosts {
		if h.proc == nil {
			continue
		}
		if known := h.proc.known(); newest == nil || known.Version > newest.Version {
			newest = known
		}
	}
	if newest == nil {
		return state.DefaultGroup
	}
	ids := append([]string{state.DefaultGroup}, slices.Sorted(maps.Keys(newest.Groups))...)
	return ids[s.rng.IntN(len(ids))]
}

// behind has a host that hears nothing of the default group's leader become the owner of a
// group, which has given something away meanwhile.
func (s *sim) behind(*simHost) {
	about := s.about
	s.about = state.DefaultGroup
	first := s.leader()
	s.about = about
	k := s.rng.IntN(len(s.hosts))
	if first == nil || s.hosts[k] == first {
		return
	}
	late := s.hosts[k]
	for _, h := range s.hosts {
		if l := s.leader(); h != first && h != late && l != nil && l != h {
			s.give(l, h) // late hears of it
			s.advance(s.hb / 2)
			break
		}
	}
	d := 4*s.hb + s.span(20)
	s.note("%s hears nothing of %s for %v", late.name, first.name, d)
	s.alter(first, late, d, func(l *simLink) { l.cut(false) })
	s.alter(late, first, d, func(l *simLink) { l.cut(false) })
	s.deal(nil)
	s.advance(s.hb + s.span(4))
	if h := s.leader(); h != nil && h != late {
		s.give(h, late)
		s.advance(s.hb)
	}
}

// away has a group end and begin again while a host is down that has been in it.
func (s *sim) away(*simHost) {
	h := s.hosts[s.rng.IntN(len(s.hosts))]
	if h.proc == nil || s.about == state.DefaultGroup {
		return
	}
	name := h.proc.known().GroupName(s.about)
	for range 2 { // its log gets newer than that of a group that begins
		if l := s.leader(); l != nil {
			s.give(l, s.hosts[s.rng.IntN(len(s.hosts))])
			s.advance(s.hb / 2)
		}
	}
	s.note("kill %s", h.name)
	if h.proc == nil {
		return
	}
	h.kill()
	s.dealTo(slices.DeleteFunc(slices.Clone(simNames), func(n string) bool { return n == name })...)
	s.advance(3*s.hb + s.span(4))
	s.deal(nil)
	s.advance(2*s.hb + s.span(4))
	s.note("start %s", h.name)
	if h.proc == nil {
		h.boot()
	}
	s.advance(2 * s.hb)
}

// give has the group that a fault is for handed over from one host to another.
func (s *sim) give(from, to *simHost) {
	s.note("transfer %s from %s to %s", s.about, from.name, to.name)
	if from.proc == nil {
		return
	}
	if seat := from.proc.seat(s.about); seat != nil {
		seat.move(to.id, to.name+":7355", s.rng.IntN(3) == 0)
	}
}

// stuck has the addresses of a group's owner stay where they are, while some are given away
// and others own the group. In the end it gets the group back.
func (s *sim) stuck(*simHost) {
	h := s.leader()
	if h == nil {
		return
	}
	d := 2*s.hb + s.span(16)
	s.note("no address comes or goes on %s for %v", h.name, d)
	h.hang(kernelHangs)
	s.after(d, h.freeDisk)
	s.deal(nil)
	s.advance(s.span(1))
	to := s.hosts[s.rng.IntN(len(s.hosts))]
	s.give(h, to)
	s.advance(s.hb/2 + s.span(4))
	if l := s.leader(); l != nil && l != h {
		s.give(l, h)
	}
}

// slow has the owner's loop of a host take long for a turn, in which the group gives
// something away and then is handed to that host.
func (s *sim) slow(*simHost) {
	l := s.leader()
	to := s.hosts[s.rng.IntN(len(s.hosts))]
	if l == nil || to == l || to.proc == nil {
		return
	}
	seat := to.proc.seat(s.about)
	if seat == nil {
		return
	}
	d := 2*s.hb + s.span(4)
	s.note("the owner's loop of %s on %s takes %v", s.about, to.name, d)
	seat.slow.Store(int64(d))
	Signal(seat.wake)
	s.advance(time.Millisecond)
	s.deal(nil)
	s.advance(d * 3 / 4)
	s.give(l, to)
	s.advance(d / 2)
}

// hang has the Raft of one group hang on a host.
func (s *sim) hang(h *simHost) {
	d := s.span(8)
	s.note("raft of %s hangs on %s for %v", s.about, h.name, d)
	h.hang(s.about)
	s.after(d, h.freeDisk)
}

// breakConns ends the connections on which beats are sent.
func (s *sim) breakConns(h *simHost) {
	s.note("connections of %s break", h.name)
	s.net.breakConns(h.name)
}
