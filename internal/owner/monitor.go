package owner

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
)

// AddressTimeout is how long an owner's address may be down before it counts as failed. The Keeper
// retries after 10 ms, 20 ms, 40 ms and so on, and a transient error is no reason to move.
const AddressTimeout = 500 * time.Millisecond

// SlowAddressTimeout replaces AddressTimeout while no error is known. A busy kernel can delay an
// address for seconds, and a node that counts as failed is avoided for minutes.
const SlowAddressTimeout = 5 * time.Second

// timeoutFor returns how long an owner's address may stay down in its present state.
func timeoutFor(a vip.AddressStatus) time.Duration {
	if Coming(a) {
		return SlowAddressTimeout
	}
	return AddressTimeout
}

// announceTries is the number of consecutive failed announcements that counts as a failure.
const announceTries = 3

// An addressMonitor tracks how many of the group's addresses this node has up, or could bring up.
// Only the ownership loop uses it.
type addressMonitor struct {
	memory policy.Takeovers
	now    policy.Coverage // the latest result
	// unlisted is Resolved.Unlisted.
	unlisted int
	// foreign are the copies of the addresses that other software configured, as last seen.
	foreign []vip.AddressStatus
	// notRemoved is the number of addresses that cannot be removed from the kernel.
	notRemoved int
	// unsettled is when the grace period of an address that is not up ends, or 0.
	unsettled time.Duration
	// missed records when each of the owner's addresses was first seen down.
	missed map[netip.Addr]time.Duration
	// up is the number of addresses that were up at the last check.
	up int

	// unannounced holds, by address, why the network does not deliver it here, as of the last
	// check.
	unannounced map[netip.Addr]string
	// unreached and deliveredLater are those of Resolved.
	unreached, deliveredLater bool

	// cause, hasCarrier and unplugged cache causeOf and carriers until addrs or links is replaced.
	cause      string
	hasCarrier bool
	unplugged  int
	addrs      []vip.Address
	links      []vip.Link

	// The other inputs of the last check, and when its result expires. The result is cached because
	// reading the status of a thousand addresses holds the Keeper's lock.
	owned bool
	kept  <-chan struct{}
	until time.Duration
	// seen is what the Keeper's status showed at the last reading. It is read again from rereadAt on.
	seen     policy.Coverage
	rereadAt time.Duration
}

// same reports whether a and b are the same slice. That implies equal content, because the slices
// compared here are never modified.
func same[T any](a, b []T) bool {
	return len(a) == len(b) && unsafe.SliceData(a) == unsafe.SliceData(b)
}

// monitorInterval is how often the addresses are checked when no change is signalled.
const monitorInterval = time.Second

// restPerAddress is how long a status without any trouble counts, for each of its addresses. The Keeper signals
// each change, so the reading is only a precaution, whose cost must not grow with the site.
const restPerAddress = 20 * time.Millisecond

// check evaluates the addresses from the Keeper's status and the state of the interfaces.
func (t *addressMonitor) check(now time.Duration, owns bool, addrs []vip.Address, unannounced map[netip.Addr]string, links []vip.Link, keeper Keeper) {
	changed := keeper.Changed()
	known := same(t.addrs, addrs) && same(t.links, links)
	sameStatus := owns == t.owned && changed == t.kept && maps.Equal(t.unannounced, unannounced)
	isCached := known && sameStatus && now < t.until
	if isCached {
		return
	}
	t.unannounced = unannounced
	if !known {
		t.addrs, t.links = addrs, links
		running, unplugged := carriers(addrs, links)
		t.cause, t.hasCarrier, t.unplugged = causeOf(addrs, links), running > 0, unplugged
	}
	t.owned, t.kept = owns, changed
	if !known || !sameStatus || t.hasTrouble() || now >= t.rereadAt {
		t.read(now, keeper)
	}
	t.memory, t.now = t.memory.Update(now, owns, t.cause+strconv.FormatBool(t.unreached), t.seen)
	t.until = now + monitorInterval
	if t.unsettled > 0 {
		t.until = min(t.until, t.unsettled)
	}
}

func (t *addressMonitor) hasTrouble() bool {
	return t.seen.Missing > 0 || len(t.missed) > 0 || t.notRemoved > 0 || len(t.foreign) > 0
}

// read evaluates the Keeper's status for the inputs that check has stored.
func (t *addressMonitor) read(now time.Duration, keeper Keeper) {
	st := keeper.Status()
	t.notRemoved, t.foreign = st.NotRemoved, foreignCopies(st.Addresses)
	t.rereadAt = now + time.Duration(len(st.Addresses))*restPerAddress
	if t.owned {
		t.seen = t.failed(now, t.unannounced, t.links, st.Addresses, keeper.Waits)
		return
	}
	t.seen = predict(t.addrs, t.unannounced, t.links, st.Addresses)
	t.unsettled, t.up, t.missed = 0, 0, nil
}

// causeOf returns a fingerprint that changes when a failed takeover is worth retrying: the wanted
// addresses or the state of their interfaces have changed.
func causeOf(addrs []vip.Address, links []vip.Link) string {
	b := sha256.New()
	used := make(map[string]bool)
	for _, a := range addrs {
		fmt.Fprintf(b, "%s@%s ", a.Prefix.Addr(), a.Link)
		used[a.Carrier()] = true
	}
	for _, l := range links {
		if used[l.Name] {
			fmt.Fprintf(b, "%d %s %v %v %v;", l.Index, l.Name, l.Up, l.Running, l.NoIPv6)
		}
	}
	return string(b.Sum(nil))
}

// carriers counts the interfaces of the addresses by their state. An untracked address counts too, because it may serve.
func carriers(addrs []vip.Address, links []vip.Link) (running, unplugged int) {
	used := make(map[string]bool)
	for _, a := range addrs {
		used[a.Carrier()] = true
	}
	for _, l := range links {
		switch {
		case !used[l.Name]:
		case l.Running:
			running++
		default:
			unplugged++
		}
	}
	return running, unplugged
}

// obstacles counts the addresses that cannot come up and keeps the first reason.
type obstacles struct {
	first string
	n     int
}

func (o *obstacles) add(ip netip.Addr, why string) {
	o.n++
	if o.n == 1 {
		o.first = ip.String() + ": " + why
	}
}

func (o obstacles) coverage(wanted int) policy.Coverage {
	t := policy.Coverage{Wanted: wanted, Missing: o.n, Reason: o.first}
	if o.n > 1 {
		t.Reason += fmt.Sprintf(", and %d more", o.n-1)
	}
	return t
}

// failed returns the owner's addresses that are still down after timeoutFor, counted from when
// each was first seen down.
func (t *addressMonitor) failed(now time.Duration, unannounced map[netip.Addr]string, links []vip.Link, kept []vip.AddressStatus,
	waits func(netip.Addr) bool) policy.Coverage {
	var in obstacles
	byName := linksByName(links)
	wanted := 0
	before := t.missed
	t.missed, t.unsettled = make(map[netip.Addr]time.Duration), 0
	up := 0
	for _, a := range kept {
		if a.Wanted && a.Up() {
			up++
		}
	}
	// The kernel adds addresses one by one. While that makes progress, the rest are not late.
	comes := up > t.up
	t.up = up
	for _, a := range kept {
		ip := a.Prefix.Addr()
		tracked := a.Wanted && !a.NoTrack
		if !tracked || waits(ip) {
			continue
		}
		wanted++
		why := AddressFault(a)
		l, exists := byName[a.Carrier()]
		linkDown := exists && !l.Running
		if why == "" && linkDown {
			why = "interface " + l.Name + " is down"
		}
		if text := unannounced[ip]; why == "" && text != "" {
			in.add(ip, text)
			continue
		}
		if why == "" {
			continue
		}
		since, known := before[a.Addr()]
		queued := comes && Coming(a)
		if !known || queued {
			since = now
		}
		t.missed[a.Addr()] = since
		until := since + timeoutFor(a)
		mayStillComeUp := now < until && !a.Contested && !a.Up()
		switch {
		case mayStillComeUp:
			if t.unsettled == 0 || until < t.unsettled {
				t.unsettled = until
			}
		case a.State == vip.StateWaiting && !a.Unguarded: // waiting for the lease is not an address failure
		default:
			in.add(ip, why)
		}
	}
	return in.coverage(wanted)
}

// coming reports whether any of the owner's addresses may still come up.
func coming(kept []vip.AddressStatus, waits func(netip.Addr) bool) bool {
	return slices.ContainsFunc(kept, func(a vip.AddressStatus) bool { return Coming(a) && !waits(a.Prefix.Addr()) })
}

// Coming reports whether an owner's address is not up yet and has no known obstacle. An interface
// with a virtual MAC address may still be waiting to be created.
func Coming(a vip.AddressStatus) bool {
	awaitsLink := a.State == vip.StateNoLink && a.OnDemand
	unhindered := a.Why == "" || a.State == vip.StateWaiting || awaitsLink
	pending := a.Wanted && !a.Up() && a.Err == nil
	return pending && unhindered
}

// AddressFault returns why an owner's address is not served properly, or "".
func AddressFault(a vip.AddressStatus) string {
	switch {
	case a.Contested:
		return a.Why
	case !a.Up() && a.Err != nil:
		return strings.TrimPrefix(a.Err.Error(), "add "+a.Prefix.String()+": ")
	case !a.Up() && a.Why != "":
		return a.Why
	case !a.Up():
		return "not added yet"
	case a.AnnounceErr != nil && a.AnnounceFailures >= announceTries:
		return a.AnnounceErr.Error()
	}
	return ""
}

func linksByName(links []vip.Link) map[string]vip.Link {
	byName := make(map[string]vip.Link, len(links))
	for _, l := range links {
		byName[l.Name] = l
	}
	return byName
}

// predict returns the addresses that would fail on this node, as far as that is visible without a
// takeover. An address that is not known to fail is assumed to work.
func predict(addrs []vip.Address, unannounced map[netip.Addr]string, links []vip.Link, kept []vip.AddressStatus) policy.Coverage {
	var in obstacles
	byName := linksByName(links)
	foreign := make(map[netip.Addr]string)
	for _, a := range kept {
		copyInterferes := a.Foreign.IsValid() && (!a.Silent || a.Mute != "")
		if a.Wanted && copyInterferes {
			foreign[a.Addr()] = a.Why
		}
	}
	for _, a := range addrs {
		if a.NoTrack {
			continue
		}
		ip := a.Prefix.Addr()
		l, ok := byName[a.Link]
		below, known := byName[a.Carrier()]
		ipv6Disabled := ok && l.NoIPv6
		switch why := foreign[a.Addr()]; {
		case why != "":
			in.add(ip, why)
		case ip.Is6() && ipv6Disabled:
			in.add(ip, "IPv6 is disabled on "+a.Link+" (net.ipv6.conf."+a.Link+".disable_ipv6)")
		case known && !below.Running: // an unknown interface is a fault, or is created on takeover
			in.add(ip, "interface "+below.Name+" is down")
		case unannounced[ip] != "":
			in.add(ip, unannounced[ip])
		}
	}
	return in.coverage(len(addrs))
}

// maxForeign limits the number of foreign copies that a node reports.
const maxForeign = 16

// foreignCopies returns the addresses that have a foreign copy. Copies that answer come first.
func foreignCopies(kept []vip.AddressStatus) []vip.AddressStatus {
	var out []vip.AddressStatus
	for _, a := range kept {
		if a.Wanted && a.Foreign.IsValid() {
			out = append(out, a)
		}
	}
	slices.SortStableFunc(out, func(a, b vip.AddressStatus) int {
		switch {
		case a.Silent == b.Silent:
			return 0
		case a.Silent:
			return 1
		}
		return -1
	})
	return out[:min(len(out), maxForeign)]
}

// ByIP indexes the states of addresses. A link-local address has one for each of its links.
func ByIP(kept []vip.AddressStatus) map[netip.Addr][]vip.AddressStatus {
	out := make(map[netip.Addr][]vip.AddressStatus, len(kept))
	for i := range kept {
		ip := kept[i].Prefix.Addr()
		if before, ok := out[ip]; ok {
			out[ip] = append(before, kept[i])
		} else {
			out[ip] = kept[i : i+1 : i+1] // no copy in the usual case
		}
	}
	return out
}
