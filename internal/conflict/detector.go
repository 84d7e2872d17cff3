package conflict

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

const (
	// handoverClaims is how long after a takeover a member's claim is ignored: the old owner's
	// packets may have waited in a queue.
	handoverClaims = 3 * time.Second
	// preemptionClaims delays the handling of a claim of an address that is shared with VRRP
	// routers. A better router announces the address right after its advertisement, before this
	// node has yielded. Defending the address then would draw the clients to the backup.
	preemptionClaims = time.Second
	// conflictLogEvery is the minimum time between two log lines about one address and machine.
	conflictLogEvery = time.Minute
	// maxConflictLines limits the log lines per conflictLogEvery, separately for members and for other
	// machines, because MAC addresses can be forged.
	maxConflictLines = 16
	// conflictShown is how long a warning stays after the last claim.
	conflictShown = 10 * time.Minute
	// maxConflicts limits the remembered pairs of address and machine, and maxReportedConflicts those that
	// are reported to other nodes.
	maxConflicts         = 64
	maxReportedConflicts = 8
	// conflictReportPeriod is the minimum time between two updates of claims that were already reported,
	// because each update causes a health report.
	conflictReportPeriod = 5 * time.Second
)

// A Detector detects address conflicts. It reports other machines that claim an address which this node
// owns, and makes the keeper defend the address. It also reports machines that claim this node's
// own address.
type Detector struct {
	log      *slog.Logger
	listener Listener
	// serves and defend are the keeper's.
	serves func(link int, a netip.Addr) bool
	defend func(link int, a netip.Addr)
	// links returns this node's interfaces. With fresh set, it bypasses the cache.
	links func(fresh bool) []vip.Link
	// member returns the name of the member that has reported this MAC address, or "".
	member func(mac string) string
	// took is when this node's ownership began.
	took func() time.Duration
	port func(link int, mac []byte) string

	// hybrid is as in Config; the claims of such addresses wait in deferred.
	hybrid    func(netip.Addr) bool
	deferred  chan deferredClaim
	host      Prober
	claimed   chan struct{} // signals that a machine has claimed a virtual address
	suspected chan struct{} // signals that a claimant may need the test of excuseNetwork

	owned sync.Mutex
	addrs map[string][]vip.Address // the last argument of Follow, by group

	// reached and isVirtual are as in Config.
	reached   func() []string
	isVirtual func(netip.Addr) bool
	moved     chan struct{} // signals that the result of reached may have changed

	listening    sync.Mutex
	virtual, own []netip.Addr // the addresses listened for

	mu         sync.Mutex
	virtualIPs record        // claims of virtual addresses
	duplicates record        // claims of this node's own addresses
	asked      time.Duration // the time of the last request for fresh links
}

// A deferredClaim is judged at due; see preemptionClaims.
type deferredClaim struct {
	vip.Conflict
	link string
	due  time.Time
}

// A Config holds the dependencies of a Detector.
type Config struct {
	Log *slog.Logger
	// Keeper has the addresses: it serves and defends them.
	Keeper interface {
		Serves(link int, a netip.Addr) bool
		Defend(link int, a netip.Addr)
	}
	Links *placement.Links
	Host  Host
	// Member returns the name of the other member that has reported this MAC address, or "".
	Member func(mac string) string
	// Took is when this node's ownership began, as boottime.Now.
	Took func() time.Duration
	// Reached returns each HOST:PORT at which members reach this node or at which it listens.
	// Claims of these are reported if they are addresses of this machine and not virtual.
	Reached   func() []string
	IsVirtual func(netip.Addr) bool
	// Hybrid reports whether an address belongs to an instance with "vrrp hybrid", so that a VRRP
	// router outside the cluster may take it over.
	Hybrid func(netip.Addr) bool
}

// NewDetector returns a conflict detector. It does not listen until Run is called.
func NewDetector(c Config) *Detector {
	out := &Detector{
		log: c.Log, serves: c.Keeper.Serves, defend: c.Keeper.Defend, member: c.Member, took: c.Took,
		reached: c.Reached, isVirtual: c.IsVirtual, moved: make(chan struct{}, 1),
		hybrid: c.Hybrid, deferred: make(chan deferredClaim, maxConflicts), suspected: make(chan struct{}, 1), host: c.Host,
		claimed: make(chan struct{}, 1),
		port:    func(link int, mac []byte) string { return vip.BridgePort(link, mac) },
		links: func(fresh bool) []vip.Link {
			if fresh {
				return c.Links.Refresh()
			}
			return c.Links.Current()
		},
	}
	out.listener = c.Host.NewConflictListener(c.Log, out.heard)
	return out
}

// Run listens until ctx ends; it fails if it cannot.
func (c *Detector) Run(ctx context.Context) error {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all.Go(func() { c.followOwn(ctx) })
	all.Go(func() { c.judgeDeferred(ctx) })
	all.Go(func() { c.excuseNetwork(ctx) })
	all.Go(func() { c.probeClaimants(ctx) })
	return c.listener.Run(ctx)
}

// Of returns the handle through which one group's owner sets the addresses to listen for.
func (c *Detector) Of(group string) Group { return Group{c, group} }

// Group is the part of a Detector for one group.
type Group struct {
	detector *Detector
	group    string
}

// Follow sets the addresses to listen for, which is none while the node is not the owner. The
// owner's loop calls it in every iteration.
func (o Group) Follow(addrs []vip.Address) {
	c := o.detector
	if c == nil {
		return
	}
	c.owned.Lock()
	defer c.owned.Unlock()
	if placement.Same(c.addrs[o.group], addrs) {
		return
	}
	if c.addrs == nil {
		c.addrs = make(map[string][]vip.Address)
	}
	c.addrs[o.group] = addrs
	var list []netip.Addr
	for _, all := range c.addrs {
		for _, a := range all {
			list = append(list, a.Prefix.Addr())
		}
	}
	slices.SortStableFunc(list, netip.Addr.Compare)
	c.setVirtual(list)
}

// heard handles one claim, on a goroutine of the listener. It calls no callback while holding mu:
// the callees have their own locks, and call Reported while holding them.
func (c *Detector) heard(claim vip.Conflict) {
	served := c.serves(claim.Link, claim.Addr)
	if !served && !c.uses(claim, c.links(false)) {
		return
	}
	now := boottime.Now()
	link, own := ownClaim(claim, c.links(false))
	fresh := false
	if !own && c.mayAsk(now) {
		// A link of ours may have a new hardware address.
		links := c.links(true)
		fresh = links != nil
		link, own = ownClaim(claim, links)
	}
	if own {
		return
	}
	if !served {
		c.noteDuplicateIP(claim, link, fresh)
		return
	}
	if c.member(claim.MAC.String()) != "" || !c.hybrid(claim.Addr) {
		c.judge(claim, link)
		return
	}
	select {
	case c.deferred <- deferredClaim{claim, link, time.Now().Add(preemptionClaims)}:
	default: // the queue is full, and the queued claims will report the conflict
	}
}

// judgeDeferred judges the deferred claims of addresses that this node has not yielded
// meanwhile, until ctx ends.
func (c *Detector) judgeDeferred(ctx context.Context) {
	for {
		var d deferredClaim
		select {
		case d = <-c.deferred:
		case <-ctx.Done():
			return
		}
		if wait.Sleep(ctx, time.Until(d.due)) != nil {
			return
		}
		if c.serves(d.Link, d.Addr) {
			c.judge(d.Conflict, d.link)
		}
	}
}

// judge records another machine's claim of an address that this node serves on the named
// link, and has the address defended.
func (c *Detector) judge(claim vip.Conflict, link string) {
	now, mac := boottime.Now(), claim.MAC.String()
	by := claimant{claim.Addr, mac}
	member, took := c.member(mac), c.took()
	c.mu.Lock()
	if member == "" && c.virtualIPs.noteAnswer(now, time.Now(), by) {
		c.mu.Unlock()
		return
	}
	seen, counts, logIt := c.virtualIPs.note(now, took, time.Now(), by, link, member)
	var count uint64
	if counts {
		count = seen.count
	}
	c.mu.Unlock()
	if !counts {
		return
	}
	wait.Notify(c.suspected)
	c.defend(claim.Link, claim.Addr)
	wait.Notify(c.claimed)
	if !logIt {
		return
	}
	c.logClaim(&c.virtualIPs, seen, claim, func(port string) {
		if member != "" {
			c.log.Error("A MEMBER CLAIMS AN ADDRESS THAT THIS NODE OWNS", "vip", claim.Addr, "member", member, "mac", mac, "link", link, "port", port, "claims", count)
		} else {
			c.log.Warn("another machine claims an address that this node owns", "vip", claim.Addr, "mac", mac, "link", link, "port", port, "claims", count)
		}
	})
}

// logClaim looks up and records the bridge port of a claim, and calls log with it.
func (c *Detector) logClaim(virtualIPs *record, seen *conflict, claim vip.Conflict, log func(port string)) {
	port := c.port(claim.Link, claim.MAC)
	c.mu.Lock()
	seen.port = port
	if seen.count == 1 {
		virtualIPs.reportedAt = 0 // report the first claim immediately
	}
	last := virtualIPs.exhausted(seen.member != "")
	c.mu.Unlock()
	log(port)
	if last {
		c.log.Warn("not logging further address claims for up to a minute; raftvip status shows the newest")
	}
}

// mayAsk limits fresh listings of the links to one per second.
func (c *Detector) mayAsk(now time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.asked > 0 && now-c.asked < time.Second {
		return false
	}
	c.asked = now
	return true
}

// ownClaim returns the name of the link that received a claim, and whether this node sent the claim
// itself.
func ownClaim(claim vip.Conflict, links []vip.Link) (link string, own bool) {
	link = fmt.Sprint("interface ", claim.Link)
	for _, l := range links {
		if l.Index == claim.Link {
			link = l.Name
		}
		own = own || slices.Equal(l.MAC, claim.MAC)
	}
	return link, own
}

// Reported returns the claims to report to other nodes, or nil if c is nil. The result does not change
// with each claim.
func (c *Detector) Reported() []api.Conflict {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.virtualIPs.toReport(boottime.Now())
}

// Recent returns the recent claims, and the total since the daemon started.
func (c *Detector) Recent() (recent []api.Conflict, total uint64) {
	if c == nil {
		return nil, 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.virtualIPs.recent(boottime.Now()), c.virtualIPs.total
}
