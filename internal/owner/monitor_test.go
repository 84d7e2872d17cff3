package owner

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
)

func takeAddress(prefix string) vip.Address {
	return vip.Address{Prefix: netip.MustParsePrefix(prefix), Link: "eth0"}
}

func upLink() vip.Link { return vip.Link{Index: 2, Name: "eth0", Up: true, Running: true} }

// TestOwnersAddressFailsAfterItsTimeout judges one address of an owner, beside one that is up. It is looked at
// once for each instant, as it is, and judged after the last.
func TestOwnersAddressFailsAfterItsTimeout(t *testing.T) {
	const ms = time.Millisecond
	denied := fmt.Errorf("add fd00::1/64: %w", errors.New("permission denied"))
	long := []time.Duration{10000 * ms, 10500 * ms}
	stuck := []time.Duration{10000 * ms, 15000 * ms}
	for _, tt := range []struct {
		name      string
		at        []time.Duration // 10 s if nil
		link      vip.Link
		a         vip.AddressStatus
		waits     bool
		missing   string
		unsettled time.Duration
	}{
		{name: "up", at: long, a: vip.AddressStatus{State: vip.StatePresent, Present: true}},
		{name: "someone else's copy serves", at: long, a: vip.AddressStatus{State: vip.StateBorrowed, Why: "x"}},
		{name: "still coming", a: vip.AddressStatus{State: vip.StateAbsent}, unsettled: 15000 * ms},
		{name: "still coming, and seen again", at: []time.Duration{10000 * ms, 10400 * ms}, a: vip.AddressStatus{State: vip.StateAbsent},
			unsettled: 15000 * ms},
		{name: "merely slow", at: []time.Duration{10000 * ms, 14900 * ms}, a: vip.AddressStatus{State: vip.StateAbsent}, unsettled: 15000 * ms},
		{name: "never came", at: stuck, a: vip.AddressStatus{State: vip.StateAbsent}, missing: "fd00::1: not added yet"},
		{name: "failed a moment ago", a: vip.AddressStatus{State: vip.StateFailed, Err: denied}, unsettled: 10500 * ms},
		{name: "failed for a while", at: long, a: vip.AddressStatus{State: vip.StateFailed, Err: denied}, missing: "fd00::1: permission denied"},
		{name: "foreign and cannot serve", at: long, a: vip.AddressStatus{State: vip.StateForeign, Why: "foreign"}, missing: "fd00::1: foreign"},
		{name: "no link", at: long, a: vip.AddressStatus{State: vip.StateNoLink, Why: "interface eth0 is down"}, missing: "fd00::1: interface eth0 is down"},
		{name: "contested, there just now", a: vip.AddressStatus{State: vip.StatePresent, Present: true, Contested: true, Why: "tug"}, missing: "fd00::1: tug"},
		{name: "one announcement failed", at: long,
			a: vip.AddressStatus{State: vip.StatePresent, Present: true, AnnounceErr: errors.New("no"), AnnounceFailures: 1}},
		{name: "announcements fail", a: vip.AddressStatus{State: vip.StatePresent, Present: true, AnnounceErr: errors.New("no"),
			AnnounceFailures: announceTries}, missing: "fd00::1: no"},
		{name: "there, but the link is down", link: vip.Link{Name: "eth0", Up: true},
			a: vip.AddressStatus{State: vip.StatePresent, Present: true}, missing: "fd00::1: interface eth0 is down"},
		{name: "the lease is to come", a: vip.AddressStatus{State: vip.StateWaiting, Why: "x"}, unsettled: 15000 * ms},
		{name: "the guard is to come", a: vip.AddressStatus{State: vip.StateWaiting, Why: "x", Unguarded: true}, unsettled: 15000 * ms},
		{name: "the guard does not come", at: stuck, a: vip.AddressStatus{State: vip.StateWaiting, Why: "x", Unguarded: true}, missing: "fd00::1: x"},
		{name: "the lease has lapsed", at: stuck, a: vip.AddressStatus{State: vip.StateWaiting, Why: "x"}},
		{name: "VRRP has not given it", at: long, waits: true, a: vip.AddressStatus{State: vip.StateAbsent}},
	} {
		if tt.at == nil {
			tt.at = long[:1]
		}
		if tt.link.Name == "" {
			tt.link = upLink()
		}
		tt.a.Address, tt.a.Wanted = takeAddress("fd00::1/64"), true
		// Of an address that was taken from the list nothing is expected.
		kept := []vip.AddressStatus{tt.a, {Address: takeAddress("10.0.0.9/24"), State: vip.StateRemoving, Present: true}}
		var tk addressMonitor
		var got policy.Coverage
		for _, now := range tt.at {
			got = tk.failed(now, nil, []vip.Link{tt.link}, kept, func(netip.Addr) bool { return tt.waits })
		}
		if got.Reason != tt.missing || (got.Missing == 1) != (tt.missing != "") || tk.unsettled != tt.unsettled {
			t.Errorf("%s: %+v, look again at %v; want missing %q, %v", tt.name, got, tk.unsettled, tt.missing, tt.unsettled)
		}
	}

	// One that is new in the list, or that VRRP gives only now, has its time too, however
	// long the node has owned.
	var tk addressMonitor
	a := vip.AddressStatus{Address: takeAddress("fd00::1/64"), Wanted: true}
	waits := true
	for _, st := range []struct {
		at      time.Duration
		waits   bool
		missing int
	}{{10 * time.Second, true, 0}, {20 * time.Second, true, 0}, {30 * time.Second, false, 0}, {30*time.Second + 4999*ms, false, 0},
		{30*time.Second + 5000*ms, false, 1}} {
		waits = st.waits
		if got := tk.failed(st.at, nil, nil, []vip.AddressStatus{a}, func(netip.Addr) bool { return waits }); got.Missing != st.missing {
			t.Errorf("at %v: %+v, want %d missing", st.at, got, st.missing)
		}
	}
}

// TestAddressesAreNotLateWhileTheKernelMakesProgress: many addresses take the kernel longer than one is waited for.
func TestAddressesAreNotLateWhileTheKernelMakesProgress(t *testing.T) {
	var tk addressMonitor
	kept := make([]vip.AddressStatus, 4)
	for i := range kept {
		kept[i] = vip.AddressStatus{Address: takeAddress(fmt.Sprintf("fd00::%d/64", i+1)), Wanted: true}
	}
	check := func(at time.Duration) int {
		return tk.failed(at, nil, []vip.Link{upLink()}, kept, func(netip.Addr) bool { return false }).Missing
	}
	for i := range 3 {
		kept[i].State, kept[i].Present = vip.StatePresent, true
		if got := check(time.Duration(i+1) * SlowAddressTimeout); got != 0 {
			t.Errorf("%d missing while they come", got)
		}
	}
	if got := check(4 * SlowAddressTimeout); got != 1 {
		t.Errorf("%d missing when no more come, want 1", got)
	}
}

func TestStandbyPredictsAddressFailures(t *testing.T) {
	addrs := []vip.Address{takeAddress("10.0.0.1/24"), takeAddress("fd00::1/64"), takeAddress("fd00::2/64")}
	copyOf := func(unreachable bool, mute string) []vip.AddressStatus {
		return []vip.AddressStatus{{Address: addrs[0], Wanted: true, Foreign: addrs[0].Prefix, Silent: unreachable, Mute: mute, Why: "a copy"}}
	}
	for _, tt := range []struct {
		name    string
		change  func(*vip.Link)
		kept    []vip.AddressStatus
		missing int
		reason  string
	}{
		{name: "nothing in the way"},
		{name: "IPv6 is disabled", change: func(l *vip.Link) { l.NoIPv6 = true }, missing: 2,
			reason: "fd00::1: IPv6 is disabled on eth0 (net.ipv6.conf.eth0.disable_ipv6), and 1 more"},
		{name: "no carrier", change: func(l *vip.Link) { l.Running = false }, missing: 3, reason: "10.0.0.1: interface eth0 is down, and 2 more"},
		{name: "a link that is not there is a fault, or comes with the mastership", change: func(l *vip.Link) { l.Name = "eth1" }},
		{name: "a silent copy would serve", kept: copyOf(true, "")},
		{name: "a copy that would not", kept: copyOf(true, "DAD failed"), missing: 1, reason: "10.0.0.1: a copy"},
		{name: "a copy that answers", kept: copyOf(false, ""), missing: 1, reason: "10.0.0.1: a copy"},
	} {
		l := upLink()
		if tt.change != nil {
			tt.change(&l)
		}
		if got := predict(addrs, nil, []vip.Link{l}, tt.kept); got.Wanted != 3 || got.Missing != tt.missing || got.Reason != tt.reason {
			t.Errorf("%s: %+v, want %d missing: %s", tt.name, got, tt.missing, tt.reason)
		}
	}
}

// TestUndeliveredAddressCountsAsDown: an address that the network does not deliver here counts as not up, at once.
func TestUndeliveredAddressCountsAsDown(t *testing.T) {
	addrs := []vip.Address{takeAddress("10.0.0.1/24"), takeAddress("10.0.0.2/24")}
	why := map[netip.Addr]string{addrs[0].Prefix.Addr(): "not announced"}
	const want = "10.0.0.1: not announced"
	if got := predict(addrs, why, []vip.Link{upLink()}, nil); got.Missing != 1 || got.Reason != want {
		t.Errorf("before a take: %+v", got)
	}
	var tk addressMonitor
	var kept []vip.AddressStatus
	for _, a := range addrs {
		kept = append(kept, vip.AddressStatus{Address: a, Wanted: true, Present: true, State: vip.StatePresent})
	}
	got := tk.failed(time.Second, why, []vip.Link{upLink()}, kept, func(netip.Addr) bool { return false })
	if got.Missing != 1 || got.Reason != want || tk.unsettled != 0 {
		t.Errorf("as owner: %+v", got)
	}
}

// TestUntrackedAddressCausesNoMove: one with no_track is no reason to own elsewhere.
func TestUntrackedAddressCausesNoMove(t *testing.T) {
	a := takeAddress("fd00::1/64")
	a.NoTrack = true
	if got := predict([]vip.Address{a}, nil, []vip.Link{{Name: "eth0"}}, nil); got.Missing != 0 {
		t.Errorf("before a take: %+v", got)
	}
	var tk addressMonitor
	for _, now := range []time.Duration{time.Second, time.Minute} {
		got := tk.failed(now, nil, nil, []vip.AddressStatus{{Address: a, Wanted: true, State: vip.StateFailed}}, func(netip.Addr) bool { return false })
		if got.Missing != 0 {
			t.Errorf("at %v: %+v", now, got)
		}
	}
}

// An interface with a virtual MAC address is up on the owner only: what counts before a take
// is the one beneath.
func TestPredictionUsesTheParentOfAVirtualMAC(t *testing.T) {
	base, virtual := upLink(), vip.Link{Index: 9, Name: "vrrp.51"}
	a := takeAddress("10.0.0.1/24")
	a.Link, a.Base = virtual.Name, base.Name
	if got := predict([]vip.Address{a}, nil, []vip.Link{base, virtual}, nil); got.Missing != 0 {
		t.Errorf("both as on a standby: %+v", got)
	}
	cause := causeOf([]vip.Address{a}, []vip.Link{base, virtual})
	virtual.Up, virtual.Running = true, true
	if got := causeOf([]vip.Address{a}, []vip.Link{base, virtual}); got != cause {
		t.Errorf("a take changes the cause: %q, was %q", got, cause)
	}
	base.Running = false
	if got := predict([]vip.Address{a}, nil, []vip.Link{base, virtual}, nil); got.Missing != 1 || got.Reason != "10.0.0.1: interface eth0 is down" {
		t.Errorf("no carrier beneath: %+v", got)
	}
}

// TestPendingAddressIsAwaited: routes and hooks wait for an address for as long as it may yet come up.
func TestPendingAddressIsAwaited(t *testing.T) {
	noLink := vip.AddressStatus{Wanted: true, State: vip.StateNoLink, Why: "interface eth0/00:00:5e:00:01:33 does not exist"}
	onDemand := noLink
	onDemand.OnDemand = true
	for name, tt := range map[string]struct {
		a    vip.AddressStatus
		want bool
	}{
		"up":                               {vip.AddressStatus{Wanted: true, State: vip.StatePresent, Present: true}, false},
		"about to be added":                {vip.AddressStatus{Wanted: true, State: vip.StateAbsent}, true},
		"the guard is to come":             {vip.AddressStatus{Wanted: true, State: vip.StateWaiting, Why: "x", Unguarded: true}, true},
		"no interface":                     {noLink, false},
		"no interface with its MAC so far": {onDemand, true},
		"not wanted any more":              {vip.AddressStatus{State: vip.StateAbsent}, false},
	} {
		if got := coming([]vip.AddressStatus{tt.a}, func(netip.Addr) bool { return false }); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// TestFailedTakeoverIsRetriedWhenItsCauseChanges: what is worth another try, and what is not.
func TestFailedTakeoverIsRetriedWhenItsCauseChanges(t *testing.T) {
	addrs := []vip.Address{takeAddress("10.0.0.1/24")}
	links := []vip.Link{upLink(), {Index: 3, Name: "veth7", Up: true}}
	base := causeOf(addrs, links)
	for name, change := range map[string]func(){
		"other addresses":  func() { addrs = append(addrs, takeAddress("10.0.0.2/24")) },
		"IPv6 is back":     func() { links[0].NoIPv6 = true },
		"the link is new":  func() { links[0].Index = 9 },
		"the link is down": func() { links[0].Running = false },
	} {
		addrs, links = slices.Clone(addrs[:1]), []vip.Link{upLink(), {Index: 3, Name: "veth7", Up: true}}
		if change(); causeOf(addrs, links) == base {
			t.Errorf("%s: the same cause", name)
		}
	}
	links = []vip.Link{upLink(), {Index: 4, Name: "docker0"}}
	links[0].Addresses = []vip.KernelAddress{{Prefix: netip.MustParsePrefix("10.0.0.7/24")}}
	if causeOf(addrs[:1], links) != base {
		t.Error("other links and addresses are another cause")
	}
}

// countingKeeper counts the readings of its status.
type countingKeeper struct {
	noAddresses
	kept    []vip.AddressStatus
	changed chan struct{}
	reads   int
}

func (k *countingKeeper) Changed() <-chan struct{} { return k.changed }
func (k *countingKeeper) Status() vip.Status {
	k.reads++
	return vip.Status{Applied: true, Addresses: k.kept}
}

func TestMonitorOfALargeSiteRestsUntilASignal(t *testing.T) {
	k := &countingKeeper{changed: make(chan struct{})}
	var addrs []vip.Address
	for ip := netip.MustParseAddr("10.0.0.1"); len(addrs) < 1000; ip = ip.Next() {
		a := vip.Address{Prefix: netip.PrefixFrom(ip, 32), Link: "eth0"}
		addrs, k.kept = append(addrs, a), append(k.kept, vip.AddressStatus{Address: a, Wanted: true, Present: true, State: vip.StatePresent})
	}
	var m addressMonitor
	links, now := []vip.Link{{Name: "eth0", Up: true, Running: true}}, time.Duration(0)
	checkFor := func(seconds int) (reads int) {
		k.reads = 0
		for range seconds {
			now += time.Second
			m.check(now, true, addrs, nil, links, k)
		}
		return k.reads
	}
	if reads := checkFor(60); reads != 3 {
		t.Errorf("a minute at rest has %d readings, want 3", reads)
	}
	checkFor(1)
	k.kept[7].Contested, k.kept[7].Why, k.changed = true, "removed again and again", make(chan struct{})
	if checkFor(1); m.now.Missing != 1 {
		t.Errorf("after a signal %d addresses are missing, want 1", m.now.Missing)
	}
	if reads := checkFor(10); reads != 10 {
		t.Errorf("ten seconds with a fault have %d readings, want 10", reads)
	}
}
