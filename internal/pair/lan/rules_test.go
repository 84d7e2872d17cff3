package lan

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/vip"
)

const (
	start   = time.Hour
	timeout = 300 * time.Millisecond
	tick    = timeout / tickShare
	never   = -1
)

// first steps a contest for ten seconds, and returns when an action first occurs.
func first(base sight, vary func(elapsed time.Duration, s *sight), action func(actions) bool) time.Duration {
	var c contest
	for elapsed := time.Duration(0); elapsed < 10*time.Second; elapsed += tick {
		s := base
		s.now, s.answered, s.promise, s.pace = start+elapsed, start+elapsed, timeout, timeout/3
		vary(elapsed, &s)
		var a actions
		if c, a = c.step(s); action(a) {
			return elapsed
		}
	}
	return never
}

func TestTake(t *testing.T) {
	for name, tt := range map[string]struct {
		vary func(time.Duration, *sight)
		want time.Duration
	}{
		"nobody answers":         {func(time.Duration, *sight) {}, timeout},
		"this node is unfit":     {func(_ time.Duration, s *sight) { s.fit = false }, never},
		"the owner answers":      {func(at time.Duration, s *sight) { s.claimed = at%(timeout/2) == 0 }, never},
		"the owner's lease ends": {func(at time.Duration, s *sight) { s.claimed = at <= timeout }, 2 * timeout},
		// The owner may renew its lease until just before the next probe.
		"the owner is cut off between slow probes": {func(at time.Duration, s *sight) { s.claimed = at <= 10*timeout }, 11*timeout + 7*tick},
		"the gateway never answers":                {func(_ time.Duration, s *sight) { s.answered = 0 }, never},
		"the gateway answers once":                 {func(_ time.Duration, s *sight) { s.answered = start }, never},
		"both probe, higher ID":                    {func(_ time.Duration, s *sight) { s.probed = true }, never},
		"both probe, lower ID":                     {func(_ time.Duration, s *sight) { s.probed, s.lower = true, true }, timeout},
		"the link returns": {func(at time.Duration, s *sight) {
			if at <= 3*timeout {
				s.answered = start
			}
		}, 4 * timeout},
	} {
		if got := first(sight{fit: true}, tt.vary, func(a actions) bool { return a.take }); got != tt.want {
			t.Errorf("%s: taken after %v, want %v", name, got, tt.want)
		}
	}
}

func TestDeafNodeDoesNotProbe(t *testing.T) {
	deaf := func(_ time.Duration, s *sight) { s.answered = start - timeout }
	if at := first(sight{fit: true, lower: true}, deaf, func(a actions) bool { return a.probe }); at != never {
		t.Errorf("a probe after %v", at)
	}
}

func TestKeep(t *testing.T) {
	for name, tt := range map[string]struct {
		sight
		want actions
	}{
		"the peer is only late":      {sight{leased: true, owning: true, claimed: true}, actions{keep: true}},
		"alone, lower ID":            {sight{leased: true, owning: true, alone: true, lower: true}, actions{keep: true}},
		"alone, higher ID":           {sight{leased: true, owning: true, alone: true}, actions{keep: true, probe: true}},
		"a second owner, higher ID":  {sight{leased: true, owning: true, alone: true, claimed: true}, actions{yield: true}},
		"a second owner, lower ID":   {sight{leased: true, owning: true, alone: true, lower: true, probed: true}, actions{keep: true, announce: true}},
		"a lease that serves nobody": {sight{leased: true, alone: true, fit: true}, actions{}},
		"the lease has lapsed":       {sight{owning: true, alone: true, fit: true}, actions{probe: true}},
	} {
		tt.now, tt.answered, tt.promise = start, start, timeout
		if _, got := (contest{}).step(tt.sight); got != tt.want {
			t.Errorf("%s: %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestAnnouncementsEndWhileThePeerKeepsProbing(t *testing.T) {
	count := 0
	first(sight{leased: true, owning: true, alone: true, lower: true, probed: true}, func(time.Duration, *sight) {}, func(a actions) bool {
		if a.announce {
			count++
		}
		return false
	})
	if count != 3 {
		t.Errorf("%d announcements, want 3", count)
	}
}

func TestAnswerCountsFromTheOldestQuestion(t *testing.T) {
	var r reach
	for i, tt := range []struct {
		at          time.Duration
		answer, ask bool
		answered    time.Duration
	}{
		{start, true, true, 0}, // nothing was asked yet
		{start + tick/2, false, false, 0},
		{start + tick, false, true, 0},
		{start + 2*tick, true, false, start},
		{start + timeout/3, false, true, start},
		{start + time.Minute, true, true, start + timeout/3}, // the process was frozen
	} {
		var ask bool
		if r, ask = r.step(tt.at, timeout/3, timeout, tt.answer); ask != tt.ask || r.answered != tt.answered {
			t.Fatalf("step %d: ask %t, %+v", i, ask, r)
		}
	}
}

func TestJudge(t *testing.T) {
	target := Target{"eth0", netip.MustParseAddr("192.0.2.10")}
	owner, standby := Heard{Probe: true, Answers: true, MACs: []string{"peer"}}, Heard{Probe: true}
	answer, proxy := Frame{Target: target, MAC: "peer"}, Frame{Target: target, MAC: "router"}
	for name, tt := range map[string]struct {
		peer           Heard
		frames         []Frame
		fails, unheard bool
	}{
		"the owner answers":                  {owner, []Frame{answer}, false, false},
		"this node owns":                     {standby, []Frame{{Target: target, MAC: "own", Own: true}}, false, false},
		"the answer is lost":                 {owner, nil, true, true},
		"a hypervisor answers for the owner": {Heard{Answers: true, MACs: owner.MACs}, []Frame{answer}, true, true},
		"proxy ARP":                          {owner, []Frame{answer, proxy}, true, false},
	} {
		if err := judge(target, tt.peer, tt.frames); (err != nil) != tt.fails || errors.Is(err, errUnheard) != tt.unheard {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTargetsCoverEachLinkAndFamily(t *testing.T) {
	var all []vip.Address
	for i := range byte(100) {
		all = append(all, vip.Address{Link: "eth0", Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, i}), 24)})
	}
	all = append(all, vip.Address{Link: "eth0", Prefix: netip.MustParsePrefix("2001:db8::1/64")},
		vip.Address{Link: "vrrp.51", Base: "eth1", Prefix: netip.MustParsePrefix("198.51.100.1/24")})
	ip := netip.MustParseAddr
	want := []Target{{"eth0", ip("192.0.2.0")}, {"eth0", ip("192.0.2.50")}, {"eth0", ip("2001:db8::1")}, {"eth1", ip("198.51.100.1")}}
	if got := targetsOf(all, 2); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
