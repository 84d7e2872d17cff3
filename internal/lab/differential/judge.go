package differential

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// maxARP is the most ARP frames that a node with one address may send in a second, from the default timeout up.
// No frame that a lease waits for is held back, so several faults within a second may add crowdedARP.
const maxARP, crowdedARP = 15, 3

// servedWithin is how long VRRP may serve an address that raftvip does not. That time starts no
// earlier than a timeout after an event: VRRP needs as long unless its master happens to be elsewhere.
func (c *conditions) servedWithin() time.Duration { return 2 * c.timeout }

// settledWithin is how long two nodes may answer after VRRP has had two masters.
func (c *conditions) settledWithin() time.Duration { return 2 * c.timeout }

// A Kind is a promise that was broken.
type Kind string

// The values of Kind.
const (
	Unserved  Kind = "unserved"
	TwoOwners Kind = "two owners"
	Misled    Kind = "status misled"
	Noisy     Kind = "too much ARP"
	Alarming  Kind = "looks like an attack"
	Slowed    Kind = "slower failover"
	Stuck     Kind = "no recovery"
)

// A Finding is the first broken promise of a sequence.
type Finding struct {
	Kind Kind
	// Step is the last event before it, and After the time since that event.
	Step  string
	After time.Duration
	What  string
}

func (f *Finding) String() string {
	return fmt.Sprintf("%s, %v after %q: %s", f.Kind, f.After.Round(time.Millisecond), f.Step, f.What)
}

// A judge compares the two sides whenever anything changes. The world's mutex guards it.
type judge struct {
	w         *world
	addresses map[netip.Addr]*address
	ordered   []*address
	history
	// step is the last event, which happened at stepAt.
	step   string
	stepAt time.Time
	// crowdedAt is when an event last followed another, or its takeover, within a second.
	crowdedAt time.Time
	// arp has the times of each node's last frames, and lost those of the answers that a lossy LAN kept from it.
	arp, lost [maxNodes][]time.Time
	// finding is nil while all promises hold. Nothing is judged unless active is set.
	finding *Finding
	active  bool
}

// An address is what the judge knows about one virtual address.
type address struct {
	netip.Addr
	instance, link int
	answers        [maxNodes]bool
	lastOwner      int
	// takes and ends have the times at which each node last began and ceased to answer.
	takes, ends [maxNodes][]time.Time
	// promised means that status has said that the last event would be survived.
	promised bool
	// faultAt is the time of the last event before unserved began.
	faultAt time.Time
	// unserved and doubled last while raftvip is worse than VRRP. contested is VRRP's own double answer.
	unserved, doubled, contested spell
}

// A spell is the time in which something is so.
type spell struct {
	on           bool
	since, until time.Time
}

func (s *spell) set(on bool) {
	if on && !s.on {
		s.since = time.Now()
	}
	if on || s.on {
		s.until = time.Now()
	}
	s.on = on
}

// length is how long the spell has lasted, or 0 if it has ended.
func (s *spell) length() time.Duration {
	if !s.on {
		return 0
	}
	return time.Since(s.since)
}

func (s *spell) within(d time.Duration) bool { return s.on || time.Since(s.until) <= d }

func newJudge(w *world) *judge {
	j := &judge{w: w, addresses: map[netip.Addr]*address{}, history: history{c: &w.conditions}}
	for i, in := range w.instances {
		for _, host := range w.virtual(i) {
			a := &address{Addr: w.addr(in.link, host), instance: i, link: in.link}
			j.addresses[a.Addr], j.ordered = a, append(j.ordered, a)
		}
	}
	return j
}

func (j *judge) find(kind Kind, at time.Time, format string, args ...any) {
	if j.finding == nil && j.active {
		j.finding = &Finding{kind, j.step, at.Sub(j.stepAt), fmt.Sprintf(format, args...)}
	}
}

// A count is the owners of an address that have a carrier, and those of them that clients reach.
type count struct{ plugged, reached int }

func (j *judge) count(a *address, owns func(node int) bool) (c count) {
	for node := range j.w.machines {
		if owns(node) && j.w.carrier(node, a.link) {
			if c.plugged++; j.w.reachable(node, a.link) {
				c.reached++
			}
		}
	}
	return c
}

func (j *judge) owners(a *address) (raftvip, vrrp count) {
	return j.count(a, func(node int) bool { return a.answers[node] }), j.count(a, func(node int) bool { return j.master(a, node) })
}

func (j *judge) master(a *address, node int) bool {
	return node < 2 && j.w.routers[a.instance][node].master()
}

// observe ends the spells that have lasted until now, and begins the next.
func (j *judge) observe() {
	for _, a := range j.ordered {
		d := a.unserved.length()
		late := min(d, time.Since(a.faultAt)-j.c.timeout) > j.c.servedWithin()+j.slack()
		if late && a.promised {
			j.find(Misled, a.unserved.since, "status said that the pair survives a loss, but nobody serves %v for %v", a.Addr, d)
		} else if late {
			j.find(Unserved, a.unserved.since, "VRRP serves %v, and raftvip does not for %v", a.Addr, d)
		}
		if d := a.doubled.length(); d > j.tolerated(a) {
			j.find(TwoOwners, a.doubled.since, "%v has two owners for %v", a.Addr, d)
		}
		ours, theirs := j.owners(a)
		if !a.unserved.on {
			a.faultAt = j.stepAt
		}
		a.unserved.set(ours.reached == 0 && (a.promised || theirs.reached > 0 && !j.maySilence(a)))
		if j.splits(a) || j.probesFail(a) { // VRRP has two masters, or will within a timeout
			theirs = j.count(a, func(node int) bool { return node < 2 })
		}
		if j.bridged.length() > j.c.settledWithin() { // the pair promises more than VRRP
			theirs = count{}
		}
		a.contested.set(theirs.plugged > 1)
		if j.w.register {
			a.doubled.set(a.answers[0] && a.answers[1])
		} else {
			a.doubled.set(ours.plugged > 1 && theirs.plugged < 2 && !j.deafOwner(a) || ours.reached > 1 && theirs.reached < 2)
		}
	}
}

// splits reports whether both routers of an address run, and the worse one does not hear the better.
func (j *judge) splits(a *address) bool {
	better, worse := j.w.routers[a.instance][0], j.w.routers[a.instance][1]
	if better.machine.Priority() < worse.machine.Priority() {
		better, worse = worse, better
	}
	return j.c.runs(0) && j.c.runs(1) && j.c.fit(0, a.instance) && j.c.fit(1, a.instance) &&
		!slices.ContainsFunc(better.links, func(link int) bool { return j.c.passes(better.node, worse.node, link) })
}

// tolerated is how long two nodes may answer although VRRP has one owner.
func (j *judge) tolerated(a *address) time.Duration {
	switch {
	case j.w.register:
		return 0
	case a.doubled.since.Sub(a.contested.until) <= j.c.settledWithin():
		return j.c.settledWithin() + j.slack()
	case a.doubled.since.Sub(j.rewiredAt) <= 2*j.c.timeout:
		return j.c.timeout // a link has failed or returned during a takeover
	}
	return 0
}

// countARP records a frame of a node. A node that loses the address and regains it has to probe and announce again, and a
// lease waits for the repetition of a question whose answer was lost.
func (j *judge) countARP(node int) {
	if j.c.timeout < Timeout || node >= firstNeighbour {
		return
	}
	earlier := func(at time.Time) bool { return at.Before(j.startedAt[node]) } // a daemon knows only its own frames
	j.arp[node] = append(slices.DeleteFunc(lastSecond(j.arp[node]), earlier), time.Now())
	first := j.ordered[0]
	retakes := min(len(lastSecond(first.takes[node])), len(lastSecond(first.ends[node])))
	most := maxARP + 2*retakes + len(lastSecond(j.lost[node]))
	if time.Since(j.crowdedAt) < time.Second+j.c.servedWithin() {
		most += crowdedARP
	}
	if len(j.ordered) == 1 && len(j.arp[node]) > most {
		j.find(Noisy, time.Now(), "n%d sends %d frames in a second", node+1, len(j.arp[node]))
	}
}

func lastSecond(times []time.Time) []time.Time {
	for len(times) > 0 && time.Since(times[0]) >= time.Second {
		times = times[1:]
	}
	return times
}

// undecided reports whether a difference lasts that is no finding yet.
func (j *judge) undecided() bool {
	return j.finding == nil && slices.ContainsFunc(j.ordered, func(a *address) bool { return a.unserved.on || a.doubled.on })
}
