package differential

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// The most ARP frames that a node with one address may send in a second, from the default timeout up: after one
// fault, and after several. No frame that a lease waits for is held back. docs/tiebreakers.md has both numbers.
const maxARPAfterOne, maxARP = 15, 25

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
	Untrue    Kind = "not as in the manual"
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
	// arp has the times of each node's last frames. arpLimit and arpPeak are those of the present sequence.
	arp               [maxNodes][]time.Time
	arpLimit, arpPeak int
	// finding is nil while all promises hold. Nothing is judged unless active is set.
	finding *Finding
	active  bool
	// needed are the exceptions without which the present sequence would have a finding.
	needed exceptions
}

// An address is what the judge knows about one virtual address.
type address struct {
	netip.Addr
	instance, link int
	answers        [maxNodes]bool
	lastOwner      int
	// ownedAt is when a node last began to answer, and lastHeld for how long lastOwner did.
	ownedAt  [maxNodes]time.Time
	lastHeld time.Duration
	// promised means that status has said that the last event would be survived.
	promised bool
	// expected is the manual's row for the last event, or nil.
	expected *row
	// without has the comparison as it would be without each exception. That of noException counts.
	without [exceptionCount]comparison
}

// A comparison is how raftvip differs from VRRP for one address.
type comparison struct {
	// rejoined means that rejoinedOwners or splitInGrace applied when doubled began.
	rejoined bool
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

// begin starts to judge a sequence.
func (j *judge) begin(s Sequence) {
	j.active, j.needed, j.step = true, 0, ""
	if j.arpLimit, j.arpPeak = maxARP, 0; len(s.steps) == 1 {
		j.arpLimit = maxARPAfterOne
	}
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

// findWithout records what the judge would find without an exception.
func (j *judge) findWithout(e exception, kind Kind, at time.Time, format string, args ...any) {
	if e == noException {
		j.find(kind, at, format, args...)
	} else {
		j.needed |= e.when(j.active)
	}
}

// observe ends the spells that have lasted until now, and begins the next.
func (j *judge) observe() {
	for _, a := range j.ordered {
		j.checkManual(a, false)
		now := j.momentOf(a)
		for e := range exceptionCount {
			j.checkSpells(a, e)
			j.compare(a, e, &now)
		}
	}
}

// A moment is who owns an address now, and which exceptions apply.
type moment struct {
	// both is what theirs would be with two masters.
	ours, theirs, both count
	// split means that VRRP has two masters, or will within a timeout. While bridged, the pair promises one all the same.
	split, bridged                bool
	silences, blindness, overlaps exceptions
}

func (j *judge) momentOf(a *address) moment {
	m := moment{
		both:  j.count(a, func(node int) bool { return node < 2 }),
		split: j.splits(a), bridged: j.bridged.length() > j.c.settledWithin(), blindness: j.blindness(a), overlaps: j.overlaps(a),
	}
	if m.ours, m.theirs = j.owners(a); m.ours.reached == 0 {
		m.silences = j.silences(a)
	}
	return m
}

// checkSpells finds the differences that have lasted too long, if one exception is denied.
func (j *judge) checkSpells(a *address, denied exception) {
	c := &a.without[denied]
	if !c.differs() {
		return
	}
	d, delay := c.unserved.length(), j.c.delay(j.c.delays().without(denied))
	late := min(d, time.Since(c.faultAt)-j.c.timeout) > j.c.servedWithin()+delay
	if late && a.promised {
		j.findWithout(denied, Misled, c.unserved.since, "status said that the pair survives a loss, but nobody serves %v for %v", a.Addr, d)
	} else if late {
		j.findWithout(denied, Unserved, c.unserved.since, "VRRP serves %v, and raftvip does not for %v", a.Addr, d)
	}
	if d := c.doubled.length(); d > j.tolerated(c, delay) {
		j.findWithout(denied, TwoOwners, c.doubled.since, "%v has two owners for %v", a.Addr, d)
	}
}

// compare begins and ends the differences, if one exception is denied.
func (j *judge) compare(a *address, denied exception, m *moment) {
	c, ours, theirs, overlaps := &a.without[denied], m.ours, m.theirs, m.overlaps.without(denied)
	if !c.unserved.on {
		c.faultAt = j.stepAt
	}
	mustServe := a.promised || theirs.reached > 0 && m.silences.without(denied) == 0
	c.unserved.set(ours.reached == 0 && mustServe)
	if m.bridged {
		theirs = count{}
	} else if m.split || m.blindness.without(denied) != 0 {
		theirs = m.both
	}
	c.contested.set(theirs.plugged > 1)
	if !c.doubled.on {
		c.rejoined = overlaps.has(rejoinedOwners) || overlaps.has(splitInGrace)
	}
	bothHold := ours.plugged > 1 && theirs.plugged < 2 && !overlaps.has(deafSurvivor)
	bothServe := ours.reached > 1 && theirs.reached < 2
	if j.w.register {
		c.doubled.set(a.answers[0] && a.answers[1])
	} else {
		c.doubled.set(bothHold || bothServe)
	}
}

func (c *comparison) differs() bool { return c.unserved.on || c.doubled.on }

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
func (j *judge) tolerated(c *comparison, delay time.Duration) time.Duration {
	switch {
	case j.w.register:
		return 0
	case c.doubled.since.Sub(c.contested.until) <= j.c.settledWithin():
		return j.c.settledWithin() + delay
	case c.rejoined:
		return j.c.timeout
	}
	return 0
}

// countARP records a frame of a node.
func (j *judge) countARP(node int) {
	if j.c.timeout < Timeout || node >= firstNeighbour || len(j.ordered) > 1 {
		return
	}
	earlier := func(at time.Time) bool { return at.Before(j.startedAt[node]) } // a daemon knows only its own frames
	j.arp[node] = append(slices.DeleteFunc(lastSecond(j.arp[node]), earlier), time.Now())
	sent := len(j.arp[node])
	if sent <= max(j.arpLimit, j.arpPeak) {
		return
	}
	if j.finding != nil && j.finding.Kind == Noisy && j.active {
		j.finding = nil // a finding has the peak, and not the first frame too many
	}
	j.arpPeak = sent
	j.find(Noisy, time.Now(), "n%d sends %d frames in a second", node+1, sent)
}

func lastSecond(times []time.Time) []time.Time {
	for len(times) > 0 && time.Since(times[0]) >= time.Second {
		times = times[1:]
	}
	return times
}

// undecided reports whether a difference lasts that is no finding yet.
func (j *judge) undecided() bool {
	return j.finding == nil && slices.ContainsFunc(j.ordered, func(a *address) bool { return a.without[noException].differs() })
}
