package connections

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

const (
	// takeoverPause keeps the listing of sockets from competing with a takeover for processors.
	takeoverPause = 15 * time.Millisecond
	// drainPoll is the shortest time between two counts of the connections.
	drainPoll = 250 * time.Millisecond
	// resetAhead is how long before the kernel's deadline the resets begin, so that they can still leave.
	resetAhead = 250 * time.Millisecond
	// resetCost is the time allowed for one reset, with the rests.
	resetCost = 50 * time.Microsecond
	// handshakeWait is how long an address drains without connections. A handshake under SYN cookies
	// has no socket yet.
	handshakeWait = 500 * time.Millisecond
)

// A drain follows the connections of one departure until they have finished or are reset. It changes
// the departure only through relays.
type drain struct {
	*Service
	*departure
	group   string
	term    uint64 // the first in which the successor can own
	movedAt time.Duration
	// ownAtMove has the connections that this machine's programs had at the move.
	ownAtMove map[tcpconn.Flow]bool
	// hasServices means that the group tracks a service, which may be a proxy.
	hasServices bool
	successor
	outcome
}

// successor is what a drain knows of the next owner.
type successor struct {
	offered  bool          // it may be relaying
	hasList  bool          // it has the list of open connections
	missed   bool          // it has not answered the last report
	down     int           // as in its last receipt
	silentAt time.Duration // when it counts as lost
}

// An outcome counts the connections of a drain.
type outcome struct {
	open, finished, reset int
	// Of the clients that got no reset from this node, the successor tickles some, and knows nothing of others.
	tickled, untold int
	obstacle        error // why draining was impossible or was cut short
}

func (o outcome) String() string {
	text := fmt.Sprintf("connections: %d finished, %d reset", o.finished, o.reset)
	if o.tickled > 0 {
		text += fmt.Sprintf(", %d tickled", o.tickled)
	}
	if o.untold > 0 {
		text += fmt.Sprintf(", %d closed without telling their clients", o.untold)
	}
	if o.open > 0 {
		text += fmt.Sprintf(", %d kept when the addresses returned", o.open)
	}
	if o.obstacle != nil {
		text += fmt.Sprintf(" (%v)", o.obstacle)
	}
	return text
}

func (d *drain) run() {
	time.Sleep(takeoverPause)
	d.silentAt = d.movedAt + silenceLimit
	var noting, reloading sync.WaitGroup
	draining, drained := context.WithCancel(context.Background())
	if d.hasServices {
		reloading.Go(func() { d.endKeepAlives(draining) })
	}
	pause, more := d.step()
	if open := d.open; open > 0 {
		d.cfg.Log.Info("draining connections", "to", d.cfg.Node.Name(d.to), "count", open, "limit", time.Until(d.shown.Until).Round(time.Second))
		noting.Go(func() { d.note(d.group, d.term, fmt.Sprintf("draining began with %d open", open)) })
	}
	for ; more; pause, more = d.step() {
		time.Sleep(pause)
	}
	drained()
	d.leave()
	reloading.Wait()
	if d.obstacle != nil {
		d.cfg.Log.Warn("cannot drain connections", "to", d.cfg.Node.Name(d.to), "reason", d.obstacle)
	}
	if d.offered || d.outcome != (outcome{}) {
		d.cfg.Node.Publish()
	}
	noting.Wait()
	if d.outcome != (outcome{}) {
		d.cfg.Log.Info("the connections of a move have ended", "finished", d.finished, "reset", d.reset, "tickled", d.tickled, "kept", d.open)
		if !d.hurries() {
			d.note(d.group, d.term, d.outcome.String())
		}
	}
}

// hurries reports whether the successor has gone while a stop waits. Each further message would prolong the outage.
func (d *drain) hurries() bool { return d.missed && errors.Is(d.obstacle, errNeededHere) }

// step counts the connections, resets those whose time is over, and reports to the successor.
func (d *drain) step() (pause time.Duration, more bool) {
	list, err := d.census.list(max(d.movedAt, d.cfg.Now()-drainPoll/2), false)
	if err != nil && d.obstacle == nil {
		d.obstacle = err
	}
	// Read the role after the list, which then has no connection of a later period of ownership.
	owning := d.cfg.Node.Role(d.group).Owning
	current, needed := d.relays.state(d.group, d.departure)
	if owning && current && d.cfg.Node.Outlook(d.group).Stopping > 0 {
		d.clearForStop(list)
		return 0, false
	}
	if owning || !current {
		d.report(nil, nil, ending{})
		return 0, false
	}
	now, own := d.cfg.Now(), interfaces(d.cfg.Kernel.Links()).own()
	linger := needed || list.conns == nil || now < d.movedAt+handshakeWait
	p := planDrain(d.deadlines(now), list.conns, d.awaited(list, own), now, linger)
	remote, local := splitOwn(d.withoutPortable(p.reset), own)
	// The successor stops relaying before the addresses leave this node.
	draining, ended := slices.Collect(maps.Keys(p.draining)), d.abort(remote)
	d.report(draining, p.open, ended)
	if list.conns != nil {
		finished := max(d.open-len(p.open)-tcpconn.Count(p.reset, isEstablished), 0)
		d.open, d.finished, d.reset = len(p.open), d.finished+finished, d.reset+ended.reset
		d.count(finished, ended.reset, 0)
		d.countUndrained(ended)
	}
	drained := slices.DeleteFunc(slices.Collect(maps.Keys(d.routes)), func(ip netip.Addr) bool { return p.draining[ip] })
	changed, ports := d.shown.Draining != d.open, localPorts(p.open)
	d.relays.update(d.group, func(*groupRelays) {
		d.shown.Draining, d.ports = d.open, ports
		if end := time.Now().Add(p.last + resetAhead - d.cfg.Now()); d.shown.Until.Sub(end) > time.Second {
			d.shown.Until = end // as when the daemon stops
		}
		maps.DeleteFunc(d.until, func(ip netip.Addr, _ time.Duration) bool { return !p.draining[ip] })
		maps.DeleteFunc(d.routes, func(ip netip.Addr, _ route) bool { return !p.draining[ip] })
		maps.DeleteFunc(d.staying, func(ip netip.Addr, _ site) bool { return !p.draining[ip] })
		d.resetUntil, d.undrained = nil, nil
	})
	if len(local) > 0 || len(drained) > 0 {
		time.Sleep(takeoverPause)
		if local = d.withLatecomers(local, drained, own); len(local) > 0 {
			d.report(draining, p.open, d.abort(local))
		}
	}
	if changed {
		d.cfg.Node.Publish()
	}
	if _, ends := d.limit(d.cfg.Now()); ends != nil { // by the news in the receipt
		return 0, len(p.draining) > 0
	}
	return min(list.pause(drainPoll), silenceLimit/3, p.next-d.cfg.Now()), len(p.draining) > 0
}

// countUndrained counts the resets that a setting would have avoided.
func (d *drain) countUndrained(e ending) {
	if len(d.undrained) == 0 {
		return
	}
	n := tcpconn.Count(e.others, func(c tcpconn.Conn) bool { return isEstablished(c) && slices.Contains(d.undrained, c.Local.Addr()) })
	d.mu.Lock()
	defer d.mu.Unlock()
	d.undrainedTotal += uint64(n)
}

// clearForStop resets the connections when the addresses have returned during the stop of a service. nginx would
// otherwise close its listeners and then wait for them.
func (d *drain) clearForStop(list listing) {
	conns := connsTo(slices.Collect(maps.Keys(d.until)), list.conns)
	ended := d.abort(d.withoutPortable(conns))
	d.open, d.reset, d.obstacle = 0, d.reset+ended.reset, errNeededHere
	d.count(0, ended.reset, 0)
}

// deadlines returns when the connections of each address are reset.
func (d *drain) deadlines(now time.Duration) map[netip.Addr]time.Duration {
	all := make(map[netip.Addr]time.Duration, len(d.until))
	for ip := range d.until {
		all[ip] = 0
	}
	if len(d.routes) == 0 {
		return all
	}
	limit, err := d.limit(now)
	if err != nil {
		d.obstacle = err
	}
	stop := serviceStop{d.cfg.Node.Outlook(d.group).Stopping > 0, d.movedAt + stopbudget.Drain, d.relays.progress("").Draining}
	for _, a := range d.cfg.Node.Addresses(d.group) {
		if _, drains := d.routes[a.Addr()]; drains && a.Up {
			all[a.Addr()] = min(stop.resetsBegin(d.until[a.Addr()]), limit)
		}
	}
	return all
}

// A serviceStop is the stop of a tracked service, which waits for a drain only for a limited time.
type serviceStop struct {
	waits bool
	at    time.Duration
	open  int // connections of all groups
}

// resetsBegin returns when to reset the connections of a drain, so that they all precede the stop. After the drain,
// the guard drops the service's FINs, and the kernel soon forgets those sockets without telling their clients.
func (s serviceStop) resetsBegin(drainEnds time.Duration) time.Duration {
	if s.waits && drainEnds <= s.at {
		drainEnds = min(drainEnds, s.at-min(time.Duration(s.open)*resetCost, stopbudget.Drain/2))
	}
	return drainEnds - resetAhead
}

// limit returns when all addresses must stop draining, or why they must now.
func (d *drain) limit(now time.Duration) (time.Duration, error) {
	d.mu.Lock()
	stopBy, leaveBy := d.stopBy, d.leaveBy
	d.mu.Unlock()
	outlook := d.cfg.Node.Outlook(d.group)
	outlook.OtherServes = outlook.OtherServes && !d.missed && d.down <= outlook.Down
	switch harm := outlook.harm(stopBy != 0); {
	case harm != nil:
		return 0, harm
	case now >= d.silentAt:
		return 0, fmt.Errorf("%s has stopped relaying", d.cfg.Node.Name(d.to))
	case stopBy == 0:
		return leaveBy, nil
	case slices.ContainsFunc(d.cfg.Node.Groups(), func(id string) bool { return d.cfg.Node.Role(id).Leading }):
		// Its ownership loops have ended, so that group has no owner until this daemon exits.
		return 0, errors.New("the stopping node leads a group")
	}
	return stopBy - stopbudget.Drain + d.stopWithin(), nil
}

// A drainPlan is one step of a drain.
type drainPlan struct {
	draining    map[netip.Addr]bool
	open, reset []tcpconn.Conn
	next, last  time.Duration // the earliest and the latest deadline that are left
}

// planDrain ends the addresses whose deadline has passed. Unless linger is set, it also ends those
// without an awaited connection.
func planDrain(deadlines map[netip.Addr]time.Duration, conns map[netip.Addr][]tcpconn.Conn, awaited func(tcpconn.Conn) bool, now time.Duration, linger bool) drainPlan {
	p := drainPlan{draining: make(map[netip.Addr]bool), next: never, last: now}
	var kept, reset [][]tcpconn.Conn
	for ip, deadline := range deadlines {
		open := tcpconn.Filter(conns[ip], awaited)
		if now >= deadline || len(open) == 0 && !linger {
			reset = append(reset, conns[ip])
			continue
		}
		p.draining[ip], kept = true, append(kept, open)
		p.next, p.last = min(p.next, deadline), max(p.last, deadline)
	}
	p.open, p.reset = tcpconn.Join(kept...), tcpconn.Join(reset...)
	return p
}

func isEstablished(c tcpconn.Conn) bool { return !c.Opening }

func (d *drain) report(draining []netip.Addr, open []tcpconn.Conn, e ending) {
	reset := tcpconn.Join(e.unreached, e.others)
	if !d.offered && len(reset) == 0 {
		return
	}
	tickled := min(len(e.unreached), maxFlows)
	r := report{Group: d.group, Move: d.move, Draining: draining, Reset: pack(reset), Uncounted: min(len(reset), maxFlows) - tickled}
	if !d.hasList {
		r.Open = pack(d.withoutPortable(open))
	}
	var reply receipt
	err := errNeededHere
	if !d.hurries() {
		err = d.call(context.Background(), d.to, pathReport, r, &reply)
	}
	d.missed, d.down = err != nil, reply.Down
	switch {
	case err == nil && reply.Relaying:
		d.hasList, d.silentAt = true, d.cfg.Now()+silenceLimit
	case err == nil:
		d.silentAt = 0
	case len(e.unreached) > 0:
		tickled = 0
		d.cfg.Log.Warn("cannot ask the new owner to reset connections; their clients may wait", "to", d.cfg.Node.Name(d.to), "error", err)
	}
	d.tickled, d.untold = d.tickled+tickled, d.untold+len(e.unreached)-tickled
}

// leave ends the departure, unless a newer one has replaced it.
func (d *drain) leave() {
	d.relays.update(d.group, func(g *groupRelays) {
		if g.out == d.departure {
			g.out = nil
		}
	})
	if !d.relays.progress("").Busy {
		d.census.forget()
	}
}
