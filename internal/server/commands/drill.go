package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// Drills measures the gap of a planned move.
type Drills struct {
	Node      *cluster.Node
	View      *view.View
	Forward   *forward.Forwarder
	Transfers *Transfers
	Recorder  *Recorder
	Daemon    interface{ Describe(*health.NodeReport) }
	Host      Watcher
	// Resolver is nil on a witness.
	Resolver *placement.Resolver
	Log      *slog.Logger

	observing atomic.Int32 // the running observations
}

// A Watcher probes an address until ctx ends: Observe by ARP or neighbour discovery, and Reach with echo requests.
type Watcher interface {
	Observe(ctx context.Context, link string, ip netip.Addr, every time.Duration) (vip.Observation, error)
	Reach(ctx context.Context, ip netip.Addr, every time.Duration) (vip.Observation, error)
}

const (
	// observeEvery is the time between two probes of an observer.
	observeEvery = time.Millisecond
	// observeLead is how long an observer probes before a move begins, and observeTail how long
	// after it has ended.
	observeLead = 300 * time.Millisecond
	observeTail = 500 * time.Millisecond
	// reachEvery is the time between two probes of a routed address, and observeRouted is how long
	// its move is watched.
	reachEvery    = 5 * time.Millisecond
	observeRouted = 12 * time.Second
	// observeMax bounds one observation.
	observeMax = 30 * time.Second
	// observeAtOnce limits concurrent observations, because each probes every millisecond.
	observeAtOnce = 2
	// drillSettle bounds how long a drill waits for a move to be seen by this node.
	drillSettle = 5 * time.Second
)

// Run moves a group to the best other node and back, while a node probes an address.
func (dl *Drills) Run(ctx context.Context, in api.DrillRequest) (api.DrillResult, error) {
	t, err := dl.View.GroupByName(in.Group)
	if err != nil {
		return api.DrillResult{}, err
	}
	if err := dl.Forward.AwaitLeader(ctx, t); err != nil {
		return api.DrillResult{}, err
	}
	s := t.State()
	home := dl.View.OwnerName(t)
	if home == "" {
		return api.DrillResult{}, state.Refuse(state.CodeNotReady, `see "raftvip status"`, "nobody owns the addresses now")
	}
	address, err := watched(s, dl.View.File())
	if err != nil {
		return api.DrillResult{}, err
	}
	target, third, err := dl.drillNodes(t, home)
	if err != nil {
		return api.DrillResult{}, err
	}
	result := api.DrillResult{Address: address.Prefix.Addr(), Observer: cmp.Or(third.Name, home)}
	for _, leg := range []struct{ from, to string }{{home, target.Name}, {target.Name, home}} {
		observer := third
		if third.ID == "" {
			observer, _ = s.NodeByName(leg.from)
		}
		api.Progress(ctx, "move %d of 2: from %s to %s, while %s watches %s for %s",
			len(result.Moves)+1, leg.from, leg.to, observer.Name, result.Address, address.watchFor())
		done, err := dl.drillLeg(ctx, t, observer, address, leg.from, leg.to, leg.to == home)
		if err != nil && len(result.Moves) > 0 {
			err = fmt.Errorf("the addresses moved to %s, but did not move back: %w", target.Name, err)
		}
		if err != nil {
			return result, err
		}
		result.Moves = append(result.Moves, done)
	}
	return result, nil
}

// A subject is the address that a drill watches.
type subject struct {
	state.Address
	// routed means that the address is not announced by ARP, so it is probed with echo requests.
	routed bool
}

// watchFor is how long each move is watched. A cloud takes seconds to follow.
func (a subject) watchFor() time.Duration {
	if a.routed {
		return observeRouted
	}
	return observeLead + drillSettle/2 + observeTail
}

// watched returns the first address that is announced by ARP, which allows a finer measurement.
// Without one it returns the first address.
func watched(s *state.State, file *config.Config) (subject, error) {
	var first *subject
	index := file.Index()
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			if slices.ContainsFunc(index.Announcers(in.Name, a.Prefix.Addr(), a.Dev), func(by config.Announcer) bool { return by.Kind == config.AnnounceARP }) {
				return subject{Address: a}, nil
			}
			if first == nil && index.Delivery(in.Name, a.Prefix.Addr(), a.Dev) != config.ByProvider {
				first = &subject{a, true}
			}
		}
	}
	if all := s.VirtualAddresses(); first == nil && len(all) > 0 {
		return subject{}, state.Refuse(state.CodeBadRequest, "watch from a client, and run: raftvip announce test "+all[0].String(),
			"no node can watch %s, because each has it on lo", all[0])
	}
	if first == nil {
		return subject{}, state.Refuse(state.CodeNotReady, "add one with: raftvip vip add", "there is no virtual address")
	}
	return *first, nil
}

// drillNodes chooses the target, which is the best eligible node, and the observer, which takes no
// part in the move and is on the network of the address. Without such a node, the observer is zero,
// and each move is watched by the node that gives the addresses up.
func (dl *Drills) drillNodes(t view.Group, home string) (target, observer state.NodeRecord, err error) {
	s := t.State()
	reports := dl.View.Reports()
	for _, id := range policy.Rank(dl.View.Reporting(t, reports), "") {
		if n := s.Nodes[id]; n.Name != home {
			target = n
			break
		}
	}
	if target.ID == "" {
		return target, observer, state.Refuse(state.CodeTransfer, `see "raftvip status"`, "no other node can take over")
	}
	for _, n := range s.SortedNodes() {
		if n.Name != home && n.ID != target.ID && !n.Witness && view.Alive(reports[n.ID]) {
			return target, n, nil
		}
	}
	return target, observer, nil
}

// drillLeg makes one of the two moves. After the move back, a better node may preempt again.
func (dl *Drills) drillLeg(ctx context.Context, t view.Group, observer state.NodeRecord, address subject, from, to string, home bool) (api.DrillLeg, error) {
	leg := api.DrillLeg{From: from, To: to, Observer: observer.Name}
	watching, stop := context.WithTimeout(ctx, observeMax)
	type seen struct {
		o   api.Observation
		err error
	}
	answers := make(chan seen, 1)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop()
	watcher.Go(func() {
		var s seen
		in := api.ObserveRequest{Address: address.Prefix.Addr(), For: address.watchFor(), Routed: address.routed}
		if observer.ID == dl.Node.Self().NodeID {
			s.o, s.err = dl.Observe(watching, in)
		} else {
			s.err = dl.Node.Call(watching, observer.Address, api.PathObserve, in, &s.o)
		}
		answers <- s
	})
	timer := time.NewTimer(observeLead)
	defer timer.Stop()
	select {
	case <-timer.C:
	case s := <-answers:
		return leg, fmt.Errorf("watch %s from %s: %w", address.Prefix.Addr(), observer.Name, errors.Join(s.err, errors.New("the measurement ended before the move began")))
	case <-ctx.Done():
		return leg, ctx.Err()
	}
	_, err := forward.ToLeaderOf(ctx, dl.Forward, t, api.PathTransfer, api.TransferRequest{Group: t.RequestID(), Node: to, Reason: cause.Drill.Text(), Preemptible: home}, dl.Transfers.Transfer)
	s := <-answers
	if err != nil {
		return leg, fmt.Errorf("move to %s: %w", to, err)
	}
	if s.err != nil {
		return leg, fmt.Errorf("watch %s from %s: %w", address.Prefix.Addr(), observer.Name, s.err)
	}
	if s.o.Answers == 0 {
		return leg, state.Refuse(state.CodeNotReady, `see "raftvip doctor"`,
			"moved to %s, but %s got no reply from %s", to, observer.Name, address.Prefix.Addr())
	}
	if silent := time.Duration(s.o.Silent * float64(time.Second)); address.routed && silent > time.Second {
		return leg, state.Refuse(state.CodeNotReady, `see "raftvip announce status"`,
			"moved to %s, but %s has had no reply from %s for %s", to, observer.Name, address.Prefix.Addr(), silent.Round(100*time.Millisecond))
	}
	if err := dl.checkReplyingLink(to, observer.Name, address.Prefix.Addr(), s.o.Holders); err != nil {
		return leg, err
	}
	if len(s.o.Gaps) > 0 {
		leg.Gap = s.o.Gaps[0]
	}
	if leg.Holders = len(s.o.Holders); observer.Name == from && !address.routed {
		leg.Holders++ // the old owner does not hear itself
	}
	if leg.Unprobed = !address.routed && heardOnlyAnnouncements(s.o); leg.Unprobed {
		err := dl.waitOwner(ctx, t, to)
		move, _ := t.State().LastMove(t.Name)
		leg.Gap = move.Gap.Seconds()
		return leg, err
	}
	dl.noteDrill(ctx, t, to, leg, observer.Name)
	return leg, dl.waitOwner(ctx, t, to)
}

// heardOnlyAnnouncements reports whether the network has dropped the probes. The new owner's few announcements
// look like replies, and the pauses between them like gaps.
func heardOnlyAnnouncements(o api.Observation) bool { return o.Answers < o.Asked/50 }

// checkReplyingLink rejects a move that only appears to work. The new owner replies on any of its
// interfaces (the weak host model), but announces only on the interface that has the address.
// Clients on another network keep sending to the previous owner.
func (dl *Drills) checkReplyingLink(owner, observer string, ip netip.Addr, holders []string) error {
	if len(holders) == 0 {
		return nil
	}
	last := holders[len(holders)-1]
	reports := dl.View.Reports()
	for id, n := range dl.Node.State().Nodes {
		if n.Name != owner {
			continue
		}
		h := reports[id].NodeReport
		if id == dl.Node.Self().NodeID {
			dl.Daemon.Describe(&h)
		}
		if len(h.ClientMACs) > 0 && len(h.ClientMACs) < placement.MaxMACs && !slices.Contains(h.ClientMACs, last) {
			return state.Refuse(state.CodeNotReady, "set the right interface with dev in the configuration file of "+owner,
				"%s sees %s reply for %s from %s, but the owner has the address on another interface (%s), so its announcements do not reach this network",
				observer, owner, ip, last, strings.Join(h.ClientMACs, ", "))
		}
	}
	return nil
}

// noteDrill adds the measured gap to the history.
func (dl *Drills) noteDrill(ctx context.Context, t view.Group, to string, leg api.DrillLeg, observer string) {
	_, err := forward.ToLeaderOf(ctx, dl.Forward, t, api.PathNote, api.NoteRequest{
		Group: t.RequestID(), To: to, Note: fmt.Sprintf("%s saw a gap of %s", observer, time.Duration(leg.Gap*float64(time.Second)).Round(100*time.Microsecond)),
	}, dl.Recorder.NoteMove)
	if err != nil {
		dl.Log.Warn("cannot record the drill", "error", err)
	}
}

// waitOwner waits until this node has heard that a node owns.
func (dl *Drills) waitOwner(ctx context.Context, t view.Group, name string) error {
	if !dl.View.Await(ctx, drillSettle, func() bool { return dl.View.OwnerName(t) == name }) {
		return fmt.Errorf("%s did not become the owner within %s", name, drillSettle)
	}
	return nil
}

// Observe probes an address and records which machines reply.
func (dl *Drills) Observe(ctx context.Context, in api.ObserveRequest) (api.Observation, error) {
	if dl.Resolver == nil {
		return api.Observation{}, state.Refuse(state.CodeBadRequest, "", "this node is a witness and cannot watch a virtual address")
	}
	if in.For <= 0 || in.For > observeMax {
		return api.Observation{}, state.Refuse(state.CodeBadRequest, "", "observation of %s: must be over 0 and at most %s", in.For, observeMax)
	}
	if !dl.beginObservation() {
		return api.Observation{}, state.Refuse(state.CodeNotReady, "try again in a moment", "this node is already running %d measurements, which is the limit", observeAtOnce)
	}
	defer dl.observing.Add(-1)
	for _, p := range dl.Resolver.Resolve(dl.Node.State().Instances) {
		if p.Address.Prefix.Addr() != in.Address {
			continue
		}
		if p.Err != nil && !in.Routed {
			return api.Observation{}, p.Err
		}
		ctx, cancel := context.WithTimeout(ctx, in.For)
		defer cancel()
		var seen vip.Observation
		var err error
		if in.Routed {
			seen, err = dl.Host.Reach(ctx, in.Address, reachEvery)
		} else {
			seen, err = dl.observeOnLink(ctx, p.Link, in.Address)
		}
		if err != nil {
			return api.Observation{}, err
		}
		out := api.Observation{Asked: seen.Asked, Answers: seen.Answers, Silent: seen.Silent.Seconds()}
		for _, g := range seen.Gaps {
			out.Gaps = append(out.Gaps, g.Seconds())
		}
		out.Holders = display.Strings(seen.Holders)
		return out, nil
	}
	return api.Observation{}, state.Refuse(state.CodeNotFound, "", "no virtual address %s", in.Address)
}

// beginObservation counts an observation, unless observeAtOnce are running.
func (dl *Drills) beginObservation() bool {
	if dl.observing.Add(1) > observeAtOnce {
		dl.observing.Add(-1)
		return false
	}
	return true
}

// observeOnLink probes by ARP or neighbour discovery. An owner does not hear its own replies, so on
// that node the first gap starts when it stops owning.
func (dl *Drills) observeOnLink(ctx context.Context, link string, ip netip.Addr) (vip.Observation, error) {
	groups := dl.View.Groups()
	owned := slices.IndexFunc(groups, func(t view.Group) bool {
		_, _, has := t.State().AddressOf(ip)
		return has && t.Owner.View().Owning
	})
	seen, err := dl.Host.Observe(ctx, link, ip, observeEvery)
	if i := slices.Index(seen.Gaps, seen.First); owned >= 0 && seen.Answers > 0 && i >= 0 {
		stopped := time.Now().Add(groups[owned].Owner.View().Since - boottime.Now())
		seen.Gaps[i] = max(seen.Began.Add(seen.First).Sub(stopped), 0)
		slices.Sort(seen.Gaps)
		slices.Reverse(seen.Gaps)
	}
	return seen, err
}
