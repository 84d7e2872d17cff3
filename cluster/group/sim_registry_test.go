package group

import (
	"context"
	"fmt"
	"hash/fnv"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// What follows is the daemon's part where there are many groups: it runs those that the
// state of the default group names, brings their lists up to date, and says what they have
// let go of. It does so as cluster/groups.go and internal/daemon do.

// A simRule is a rule that a simulation can be run without.
type simRule int

const (
	// listInOwnLog: a group owns by the list in its own log, not by the default group's.
	listInOwnLog simRule = iota + 1
	// ownersWord: an address is free when the old group's owner has let go of it.
	ownersWord
	// knownLeaving: a leader says no more than it knows of the default group's state.
	knownLeaving
	// idUsedOnce: no group gets the ID of an earlier one.
	idUsedOnce
	// listAfterLease: the owner looks at its lease first, and then at its list.
	listAfterLease
	// straysFirst: what is left from a list of before goes before the gate is opened.
	straysFirst
	// carryEnds: a carried lease ends before its node helps another one to own.
	carryEnds
)

// A simGroupDisk is what a host has written of a group.
type simGroupDisk struct {
	record state.GroupRecord
	store  *memStore
	snaps  *memSnapshots
}

// all are the process's seats, the default group's first.
func (p *simProc) all() []*simSeat {
	p.seatsMu.Lock()
	defer p.seatsMu.Unlock()
	out := []*simSeat{p.simSeat}
	for _, id := range slices.Sorted(maps.Keys(p.seats)) {
		if s := p.seats[id]; s != p.simSeat {
			out = append(out, s)
		}
	}
	return out
}

// known is the state of the default group as this process has it.
func (p *simProc) known() *state.State {
	s := p.group.State()
	if p.host.without != idUsedOnce {
		return s
	}
	named := *s // a group's name is its ID
	named.Groups, named.Holders = map[string]state.GroupRecord{}, maps.Clone(s.Holders)
	for _, r := range s.Groups {
		r.ID = r.Name
		named.Groups[r.ID] = r
	}
	for ip, h := range named.Holders {
		h.Group = s.GroupName(h.Group)
		named.Holders[ip] = h
	}
	return &named
}

// listed says who the members are, as Node.listed does.
func (p *simProc) listed() *state.State {
	s := p.group.State()
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	if s.Version < p.host.cache.Version {
		return state.New()
	}
	return s
}

// pause lets time pass that a busy machine takes, seldom for long.
func (p *simProc) pause(usual, most time.Duration) {
	n := p.host.net
	n.mu.Lock()
	d := time.Duration(n.rng.Int64N(int64(usual)))
	if n.rng.IntN(10) == 0 {
		d = time.Duration(n.rng.Int64N(int64(most)))
	}
	n.mu.Unlock()
	time.Sleep(d)
}

// dawdle is between two things that an owner's loop looks at.
func (p *simProc) dawdle() {
	if p.host.many {
		p.pause(10*time.Microsecond, p.host.hb)
	}
}

// linger is before the kernel has what it was told.
func (p *simProc) linger() { p.pause(time.Millisecond, 2*p.host.hb) }

// openGroups opens those that this host took part in, before the newest state is known.
func (p *simProc) openGroups(ctx context.Context, log *slog.Logger) {
	for _, id := range slices.Sorted(maps.Keys(p.host.groups)) {
		p.openGroup(ctx, p.host.groups[id].record, log)
	}
}

func (p *simProc) openGroup(ctx context.Context, r state.GroupRecord, log *slog.Logger) {
	h := p.host
	s := newSimSeat(p, r.ID)
	s.record = r
	s.kept = &simKeeper{seat: s, wake: make(chan struct{}, 1)}
	h.mu.Lock()
	disk, cache := h.groups[r.ID], h.cache
	if disk == nil {
		disk = &simGroupDisk{r, newMemStore(), &memSnapshots{}}
		h.groups[r.ID] = disk
	}
	h.mu.Unlock()
	disk.store.block = func() {
		if s.group != nil {
			p.wait(true)
			p.waitHung(r.ID)
		}
	}
	first := state.NewGroup(r)
	o := Options{Heartbeat: cache.Heartbeat, Version: cache.Version, Changed: s.changed, First: first, Members: p.listed}
	if p.beats != nil {
		o.Beats = p.beats
	}
	if err := s.begin(disk, o, log.With("ownership", r.Name)); err != nil {
		h.t.Errorf("%s: %v", h.name, err)
		return
	}
	p.seatsMu.Lock()
	p.seats[r.ID] = s
	p.seatsMu.Unlock()
	if known := p.group.State(); known.Founded() {
		s.group.SetTiming(known.Version, known.Heartbeat)
	}
	ctx, s.stop = context.WithCancel(ctx)
	go func() { s.ended <- s.run(ctx) }()
}

// keepGroups begins and ends groups, until ctx ends.
func (p *simProc) keepGroups(ctx context.Context, log *slog.Logger) {
	defer func() {
		for _, s := range p.all()[1:] {
			s.stop()
			if err := <-s.ended; err != nil {
				p.host.t.Errorf("%s: %s: %v", p.host.name, s.id, err)
			}
		}
	}()
	for ctx.Err() == nil && p.awake() {
		changed := p.changed.Wait()
		known := p.known()
		for _, id := range slices.Sorted(maps.Keys(known.Groups)) {
			if p.seat(id) == nil && !p.host.hasEnded(id) {
				p.openGroup(ctx, known.Groups[id], log)
			}
		}
		for _, s := range p.all()[1:] {
			if _, wanted := known.Groups[s.id]; wanted || known.Version < s.record.Created {
				continue
			}
			s.stop()
			if err := <-s.ended; err != nil {
				p.host.t.Errorf("%s: %s: %v", p.host.name, s.id, err)
			}
			p.act(func() { p.host.kernel(s.id, func(g *simGate) { g.deadline, g.vips = 0, nil }) })
			p.seatsMu.Lock()
			delete(p.seats, s.id)
			p.seatsMu.Unlock()
			p.drop(s.id)
		}
		select {
		case <-changed:
		case <-time.After(p.host.hb):
		case <-ctx.Done():
		}
	}
	<-ctx.Done() // of one that is dead
}

// drop removes what a group that has ended has written, but for that.
func (p *simProc) drop(id string) {
	if !p.wait(true) {
		return
	}
	p.host.mu.Lock()
	defer p.host.mu.Unlock()
	select {
	case <-p.dead:
	default:
		delete(p.host.groups, id)
		p.host.ended[id] = p.host.without != idUsedOnce
	}
}

func (h *simHost) hasEnded(id string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.ended[id]
}

// reconcileGroups does for the groups that this process leads what Node.reconcileGroups does.
func (p *simProc) reconcileGroups(ctx context.Context) {
	for ctx.Err() == nil && p.awake() {
		changed := p.changed.Wait()
		known := p.known()
		p.dawdle()
		for _, s := range p.all() {
			_, named := known.Groups[s.id]
			if !known.Founded() || !named && s != p.simSeat || !s.group.Status().Leading {
				continue
			}
			bounded, cancel := context.WithTimeout(ctx, time.Second)
			version := known.Version
			if s != p.simSeat {
				_ = s.group.FollowList(bounded, known) // it is tried again
				p.dawdle()                             // it may change the group's members
				version = s.group.State().ListVersion
			}
			s.letGo(bounded, known, version)
			cancel()
		}
		select {
		case <-changed:
		case <-time.After(p.host.hb / 4):
		case <-ctx.Done():
		}
	}
}

// letGo tells the leader of the default group what this group is done with.
func (s *simSeat) letGo(ctx context.Context, known *state.State, list uint64) {
	version := known.DoneUpTo(s.id, list)
	without := s.proc.host.without
	if without == knownLeaving && version != 0 {
		version = list
	}
	if version == 0 || without != ownersWord && !s.released(version, known.LeavingAddresses(s.id)) {
		return
	}
	status := s.group.Status()
	if !status.Leading {
		return
	}
	free := state.Command{Free: &state.FreeCommand{Group: s.id, Version: version}}
	if s.proc.group.Status().Leading {
		_ = s.proc.freed(ctx, free)
		return
	}
	_, address := s.proc.group.Leader()
	// An error is a word that was not heard, or that is not news.
	_, _ = s.call(ctx, address, func(to *simSeat) (any, error) {
		if !to.group.Follows(status.Term, s.proc.sender().Key()) {
			return nil, state.Refuse(state.CodeNotLeader, "", "this node does not follow the sender")
		}
		return nil, to.proc.freed(ctx, free)
	})
}

// freed is done by the leader of the default group.
func (p *simProc) freed(ctx context.Context, c state.Command) error {
	if p.host.without == idUsedOnce {
		id, _ := p.group.State().GroupByName(c.Free.Group)
		c.Free = &state.FreeCommand{Group: id, Version: c.Free.Version}
	}
	return p.group.Apply(ctx, c)
}

// orderOf is who is to stand first in a group: each has its own.
func (h *simHost) orderOf(group string) func(lost string) []string {
	if h.order == nil || group == state.DefaultGroup {
		return h.order
	}
	sum := fnv.New32a()
	fmt.Fprint(sum, group)
	return func(lost string) []string {
		ids := h.order(lost)
		k := int(sum.Sum32()) % len(ids)
		return append(slices.Clone(ids[k:]), ids[:k]...)
	}
}
