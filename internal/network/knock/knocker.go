// Package knock tests the service ports of the other members, as a client would reach them.
//
// A result is only reported. It never moves an address, because it cannot say which side is at fault.
package knock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// atOnce limits the knocks of one round. Each takes spacing of the time, which bounds the total rate.
	atOnce  = 8
	spacing = 20 * time.Millisecond
	// maxRecords is above how many records those of the targets that are not planned are forgotten.
	maxRecords = 8 * maxTargets
)

var errLocal = errors.New("the knocking node has that address itself")

// A Network sends knocks.
type Network interface {
	// Local and Knock are as in package tcpport.
	Local(netip.Addr) bool
	Knock(from netip.Addr, to netip.AddrPort, timeout time.Duration) (tcpport.Answer, error)
}

// Linux is the Network of this machine.
type Linux struct{}

// Local implements Network.
func (Linux) Local(ip netip.Addr) bool { return tcpport.Local(ip) }

// Knock implements Network.
func (Linux) Knock(from netip.Addr, to netip.AddrPort, timeout time.Duration) (tcpport.Answer, error) {
	return tcpport.Knock(from, to, timeout)
}

// A Knocker knocks for one node.
type Knocker struct {
	network Network
	view    func() View
	changed *wait.Signal
	log     *slog.Logger
	woken   wait.Token
	forget  chan uint16
	// records and accepted belong to Run. accepted are the ports that the operator has closed on purpose.
	records  map[target]record
	accepted []uint16

	mu      sync.Mutex
	results []health.Knock
}

// New returns a Knocker, which notifies changed when its results change.
func New(n Network, view func() View, changed *wait.Signal, log *slog.Logger) *Knocker {
	return &Knocker{network: n, view: view, changed: changed, log: log, woken: make(wait.Token, 1), forget: make(chan uint16), records: make(map[target]record)}
}

// Notify tells the Knocker that its view may have changed.
func (k *Knocker) Notify() { k.woken.Notify() }

// Forget makes the Knocker start afresh with a port. A port that has never answered is no alarm.
func (k *Knocker) Forget(ctx context.Context, port uint16) error {
	if k == nil {
		return nil
	}
	select {
	case k.forget <- port:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Results returns the state of each port that this node tests. The caller must not modify them.
func (k *Knocker) Results() []health.Knock {
	if k == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.results
}

// Run knocks until ctx ends.
func (k *Knocker) Run(ctx context.Context) {
	for ctx.Err() == nil {
		v := k.view()
		tasks := plan(v, k.verified)
		k.rest(tasks)
		began := time.Now()
		sent := k.round(ctx, v, k.unfinished(tasks))
		k.publish(tasks)
		select {
		case <-time.After(k.pause(k.unfinished(tasks))):
		case port := <-k.forget:
			maps.DeleteFunc(k.records, func(t target, _ record) bool { return t.port == port })
			k.accepted = append(k.accepted, port)
			k.publish(tasks)
		case <-k.woken:
			_ = wait.Sleep(ctx, spacing) // a move comes first; the loop tests ctx
		case <-ctx.Done():
		}
		if early := time.Duration(sent)*spacing - time.Since(began); early > 0 {
			_ = wait.Sleep(ctx, early) // the loop tests ctx
		}
	}
}

// unfinished leaves out the comparisons that have their result. More misses could get this node banned.
func (k *Knocker) unfinished(tasks []task) []task {
	return slices.DeleteFunc(slices.Clone(tasks), func(t task) bool { return t.compares && k.records[t.target].endsComparison() })
}

// pause returns the time until the next knock or plan. A silent node returns with an unchanged report, which wakes nobody.
func (k *Knocker) pause(tasks []task) time.Duration {
	pause := wait.UntilAligned(standbyEvery)
	if len(tasks) == 0 && len(k.records) > 0 {
		pause = wait.UntilAligned(ownerEvery)
	}
	for _, t := range tasks {
		pause = min(pause, time.Until(k.due(t)))
	}
	return pause
}

func (k *Knocker) due(t task) time.Time { return k.records[t.target].due(t.every) }

// verified is also true for a target that has not been tried yet, so that a working address needs no substitute.
func (k *Knocker) verified(t target) bool {
	r := k.records[t]
	return r.obstacle == "" && (r.answers > 0 || r.misses == 0)
}

// rest ends the series of knocks on the targets that are no longer planned.
func (k *Knocker) rest(tasks []task) {
	for at, r := range k.records {
		switch {
		case slices.ContainsFunc(tasks, func(t task) bool { return t.target == at }):
		case len(k.records) > maxRecords:
			delete(k.records, at)
		default:
			k.records[at] = r.resting()
		}
	}
}

// round knocks on the targets that have been due for the longest time, and returns their number.
func (k *Knocker) round(ctx context.Context, v View, tasks []task) int {
	now := time.Now()
	due := slices.DeleteFunc(slices.Clone(tasks), func(t task) bool { return k.due(t).After(now) })
	if len(due) == 0 {
		return 0
	}
	slices.SortStableFunc(due, func(a, b task) int { return k.due(a).Compare(k.due(b)) })
	due = due[:min(len(due), atOnce)]
	next := make([]record, len(due))
	one := func(i int) {
		answer, err := k.knock(ctx, v, due[i].target)
		next[i] = k.records[due[i].target].step(answer, err, now)
	}
	var others sync.WaitGroup
	for i := 1; i < len(due); i++ {
		others.Go(func() { one(i) })
	}
	one(0)
	others.Wait()
	for i, t := range due {
		switch peer, stopped := v.Nodes[t.node].Name, next[i].stopped; {
		case stopped == k.records[t.target].stopped:
		case stopped:
			k.log.Warn("a port of a member has stopped answering", "peer", peer, "address", t.String())
		default:
			k.log.Info("a port of a member answers again", "peer", peer, "address", t.String())
		}
		k.records[t.target] = next[i]
		if t.virtual && next[i].last == tcpport.Accepted {
			k.excuse(target{t.node, hostOf(v.Nodes[t.node]), t.port, false})
		}
	}
	return len(due)
}

// excuse notes that a member's firewall opens a port only at the virtual addresses, if its own address has never answered.
func (k *Knocker) excuse(own target) {
	if r, tried := k.records[own]; tried && r.answers == 0 {
		r.onlyVirtual = true
		k.records[own] = r
	}
}

func (k *Knocker) knock(ctx context.Context, v View, t target) (tcpport.Answer, error) {
	to, err := resolve(ctx, t.host)
	if err != nil {
		return "", err
	}
	// A node that drains has the virtual address, and so has a real server of IPVS.
	if k.records[t].last != tcpport.Accepted && k.network.Local(to) {
		return "", errLocal
	}
	var from netip.Addr
	if !t.virtual { // the kernel might choose a virtual address, which the peer may have too
		from, _ = netip.ParseAddr(hostOf(v.Nodes[v.Self])) // invalid for a name
	}
	return k.network.Knock(from, netip.AddrPortFrom(to, t.port), timeout)
}

func resolve(ctx context.Context, host string) (netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return ip, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	all, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil { // its text changes with each attempt, and would change the report
		return netip.Addr{}, fmt.Errorf("cannot resolve %s", host)
	}
	return slices.MinFunc(all, netip.Addr.Compare).Unmap(), nil
}

func (k *Knocker) publish(tasks []task) {
	var results []health.Knock
	for _, t := range tasks {
		r := k.records[t.target]
		state, detail := r.state()
		intended := r.onlyVirtual || !t.virtual && slices.Contains(k.accepted, t.port)
		results = append(results, health.Knock{
			Node: t.node, Host: t.host, Port: t.port, Virtual: t.virtual, State: state, Detail: detail, Unanswered: r.unanswered() && !intended,
		})
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Equal(results, k.results) {
		k.results = results
		k.changed.Notify()
	}
}
