package conflict

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/vip"
)

// TestConflictsAreCountedAndLoggedAtALimitedRate judges claims of one address; this node owns since 100 s.
func TestConflictsAreCountedAndLoggedAtALimitedRate(t *testing.T) {
	a := netip.MustParseAddr("10.0.0.100")
	wall := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	const took = 100 * time.Second
	var b record
	for i, st := range []struct {
		at            time.Duration
		mac, member   string
		counts, logIt bool
		count         uint64
	}{
		{101 * time.Second, "m1", "lb2", false, false, 0}, // what the old owner sent before
		{102 * time.Second, "x", "", true, true, 1},       // another machine at any time
		{103 * time.Second, "x", "", true, false, 2},
		{104 * time.Second, "m1", "lb2", true, true, 1}, // it goes on
		{105 * time.Second, "m1", "lb2", true, false, 2},
		{161 * time.Second, "x", "", true, false, 3},
		{162 * time.Second, "x", "", true, true, 4}, // a line a minute
		{163 * time.Second, "x", "lb3", true, true, 5},
	} {
		seen, counts, logIt := b.note(st.at, took, wall, claimant{a, st.mac}, "eth0", st.member)
		if counts != st.counts || logIt != st.logIt || counts && seen.count != st.count {
			t.Errorf("claim %d: counts %v, logIt %v, %+v; want %+v", i, counts, logIt, seen, st)
		}
	}
	if b.total != 7 {
		t.Errorf("%d in all, want 7", b.total)
	}
	got := b.recent(164 * time.Second)
	if len(got) != 2 || got[0].Member == "" || got[1].Member == "" {
		t.Errorf("recent: %+v", got)
	}
	if got = b.recent(105*time.Second + conflictShown); len(got) != 1 || got[0].MAC != "x" {
		t.Errorf("recent, later: %+v", got)
	}
	// Any number of other machines fills neither the memory nor the health report.
	for i := range 500 {
		b.note(200*time.Second+time.Duration(i), took, wall, claimant{a, fmt.Sprint("y", i)}, "eth0", "")
	}
	if len(b.seen) != maxConflicts || len(b.recent(201*time.Second)) != maxReportedConflicts {
		t.Errorf("%d remembered, %d reported", len(b.seen), len(b.recent(201*time.Second)))
	}
}

// TestOwnAndUnservedAddressesAreNoConflict: what is this node's own, or is not served here, is none.
func TestOwnAndUnservedAddressesAreNoConflict(t *testing.T) {
	a := netip.MustParseAddr("10.0.0.100")
	mac := func(last byte) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, last} }
	defended, asked := 0, 0
	// Whoever is asked may ask for the reports beneath a lock of its own.
	var c *Detector
	c = &Detector{
		log:    slog.New(slog.DiscardHandler),
		serves: func(link int, ip netip.Addr) bool { return link == 2 && ip == a },
		defend: func(int, netip.Addr) { defended++ },
		links: func(fresh bool) []vip.Link {
			c.Reported()
			links := []vip.Link{{Index: 2, Name: "eth0", MAC: mac(1)}, {Index: 3, Name: "vrrp.51", MAC: mac(2)}}
			if fresh {
				asked++
				links[0].MAC = mac(3) // the card was exchanged a moment ago
			}
			return links
		},
		member: func(m string) string { c.Reported(); return map[string]string{mac(9).String(): "lb2"}[m] },
		hybrid: func(netip.Addr) bool { return false },
		took:   func() time.Duration { return boottime.Now() - time.Minute },
		port:   func(int, []byte) string { c.Reported(); return "port7" },
	}
	for _, m := range []byte{1, 2, 3} {
		c.heard(vip.Conflict{Addr: a, MAC: mac(m), Link: 2})
	}
	c.heard(vip.Conflict{Addr: a, MAC: mac(8), Link: 3})                                 // on another network
	c.heard(vip.Conflict{Addr: netip.MustParseAddr("10.0.0.101"), MAC: mac(8), Link: 2}) // not served here
	if got, n := c.Recent(); n != 0 || len(got) != 0 || defended != 0 {
		t.Errorf("%d claims: %+v", n, got)
	}
	for range 3 {
		c.heard(vip.Conflict{Addr: a, MAC: mac(8), Link: 2})
	}
	c.heard(vip.Conflict{Addr: a, MAC: mac(9), Link: 2})
	got, n := c.Recent()
	if n != 4 || len(got) != 2 || got[0].Member != "lb2" || got[1].Count != 3 || got[1].Port != "port7" || defended != 4 {
		t.Errorf("%d claims, defended %d times: %+v", n, defended, got)
	}
	if asked > 2 {
		t.Errorf("the interfaces were listed %d times", asked)
	}
	st := api.Status{Nodes: []api.Node{{Name: "lb1", Alive: true, Claims: Claims(got)}}}
	verdict.Judge(&st, time.Now(), nil)
	for i, want := range []string{
		"TWO NODES CLAIM 10.0.0.100: lb1 owns it, and 10.0.0.100 is claimed by lb2 (02:00:00:00:00:09) on eth0, bridge port port7: once",
		"10.0.0.100 is claimed by 02:00:00:00:00:08 on eth0, bridge port port7: 3 times",
	} {
		if !strings.Contains(st.Warnings[i], want) {
			t.Errorf("warnings %q, want %q", st.Warnings, want)
		}
	}
}

// TestVRRPRouterThatPreemptsIsNoConflict: the announcement of a router that preempts this node may be heard
// before its advertisement has had an effect.
func TestVRRPRouterThatPreemptsIsNoConflict(t *testing.T) {
	for _, tt := range []struct {
		name, member string
		yields       bool
		want         uint64
	}{
		{name: "this node yields", yields: true},
		{name: "this node stays master", want: 1},
		{name: "no member may preempt", member: "lb2", yields: true, want: 1},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			var yielded atomic.Bool
			var defended atomic.Uint64
			c := &Detector{
				log:      slog.New(slog.DiscardHandler),
				serves:   func(int, netip.Addr) bool { return !yielded.Load() },
				defend:   func(int, netip.Addr) { defended.Add(1) },
				links:    func(bool) []vip.Link { return nil },
				member:   func(string) string { return tt.member },
				took:     func() time.Duration { return boottime.Now() - time.Minute },
				port:     func(int, []byte) string { return "" },
				hybrid:   func(netip.Addr) bool { return true },
				deferred: make(chan deferredClaim, 1),
			}
			go c.judgeDeferred(t.Context())
			c.heard(vip.Conflict{Addr: netip.MustParseAddr("10.0.0.100"), MAC: net.HardwareAddr{2, 0, 0, 0, 0, 8}, Link: 2})
			time.Sleep(preemptionClaims / 2)
			yielded.Store(tt.yields)
			time.Sleep(preemptionClaims)
			if _, n := c.Recent(); n != tt.want || defended.Load() != tt.want {
				t.Errorf("%s: %d claims, %d defended, want %d", tt.name, n, defended.Load(), tt.want)
			}
		})
	}
}

// TestFloodOfConflictsDoesNotFloodTheLog: the log says once that it leaves claims out, and still logs a member's.
func TestFloodOfConflictsDoesNotFloodTheLog(t *testing.T) {
	var log strings.Builder
	c := &Detector{
		log:    slog.New(slog.NewTextHandler(&log, nil)),
		defend: func(int, netip.Addr) {},
		member: func(mac string) string { return map[string]string{"02:00:00:00:00:63": "lb2"}[mac] },
		took:   func() time.Duration { return boottime.Now() - time.Minute },
		port:   func(int, []byte) string { return "" },
	}
	for i := range byte(100) {
		c.judge(vip.Conflict{Addr: netip.MustParseAddr("10.0.0.100"), MAC: net.HardwareAddr{2, 0, 0, 0, 0, i}}, "eth0")
	}
	for line, want := range map[string]int{"another machine claims": maxConflictLines, "not logging further": 1, "A MEMBER CLAIMS": 1} {
		if got := strings.Count(log.String(), line); got != want {
			t.Errorf("%d lines with %q, want %d", got, line, want)
		}
	}
}
