package lan

import (
	"testing"
	"time"
)

const (
	start   = time.Hour
	timeout = 330 * time.Millisecond // every share of it is a whole number of milliseconds, or nearly
	ms      = time.Millisecond
	never   = -1
)

var usual = timing{timeout, timeout / 3}

// first steps a contest each millisecond from the last heartbeat on, and returns when an action first occurs.
func first(vary func(elapsed time.Duration, probed bool, s *sight), action func(actions) bool) time.Duration {
	var c contest
	var a actions
	for elapsed := timeout / 2; elapsed < 10*time.Second; elapsed += ms {
		s := sight{timing: usual, now: start + elapsed, silent: start, bound: timeout - elapsed, fit: true, evidence: true, rival: rival{advertises: true}}
		vary(elapsed, a.probe, &s)
		c, a = c.step(s)
		if action(a) {
			return elapsed
		}
	}
	return never
}

// says makes the peer advertise a stance until an instant.
func (s *sight) says(stance stance, until time.Duration) {
	if s.now <= start+until {
		s.peer.stance, s.heardAt = stance, s.now
	}
}

func TestWhenAStandbyTakesOver(t *testing.T) {
	const slow, always = 4 * ms, time.Hour // slow is what rounding adds to four probes
	for name, tt := range map[string]struct {
		vary func(at time.Duration, probed bool, s *sight)
		want time.Duration
	}{
		"nobody answers":        {func(time.Duration, bool, *sight) {}, timeout},
		"this node is unfit":    {func(_ time.Duration, _ bool, s *sight) { s.fit = false }, never},
		"this node is cut off":  {func(_ time.Duration, _ bool, s *sight) { s.evidence = false }, never},
		"this node was cut off": {func(_ time.Duration, _ bool, s *sight) { s.reconnected = start + timeout }, 2 * timeout},
		"the same, and its peer is idle": {
			func(_ time.Duration, _ bool, s *sight) { s.says(idle, always); s.reconnected = start + timeout }, 2 * timeout,
		},
		"a promise runs":       {func(at time.Duration, _ bool, s *sight) { s.bound = 3*timeout - at }, 3 * timeout},
		"the owner advertises": {func(_ time.Duration, _ bool, s *sight) { s.says(serving, always) }, never},
		"the owner then dies":  {func(_ time.Duration, _ bool, s *sight) { s.says(serving, 2*timeout) }, 3 * timeout},
		"the owner's lease ends": {func(_ time.Duration, _ bool, s *sight) {
			s.says(idle, always)
			s.says(serving, 2*timeout)
		}, 2*timeout + 31*ms},
		"the owner only answers": {func(_ time.Duration, probed bool, s *sight) { s.claimed = probed }, never},
		// The owner may have renewed its lease until the first unanswered probe.
		"the owner answers once": {
			func(at time.Duration, probed bool, s *sight) { s.claimed = probed && at < timeout }, 300*ms + 2*timeout + slow/2,
		},
		"advertisements are not known": {func(_ time.Duration, _ bool, s *sight) { s.advertises = false }, timeout*3/2 + slow/2},
		"the same, and the daemon is dead": {
			func(at time.Duration, probed bool, s *sight) { s.advertises, s.claimed = false, probed && at < 297*ms }, 300*ms + timeout + slow/2,
		},
		"the peer replies as a stand-in": {func(_ time.Duration, _ bool, s *sight) { s.contested, s.lower = true, true }, never},
		"both probe, higher ID":          {func(_ time.Duration, _ bool, s *sight) { s.probed = true }, never},
		"both probe, lower ID":           {func(_ time.Duration, _ bool, s *sight) { s.probed, s.lower = true, true }, timeout},
		"a better peer is ready":         {func(_ time.Duration, _ bool, s *sight) { s.says(ready, always); s.credible = true }, never},
		"a better peer receives nothing": {func(_ time.Duration, _ bool, s *sight) { s.says(ready, always) }, timeout * 3 / 2},
		"a peer that can serve less": {
			func(_ time.Duration, _ bool, s *sight) { s.says(ready, always); s.credible, s.peer.missing = true, 1 }, timeout * 3 / 2,
		},
		"a peer takes without hearing this": {func(_ time.Duration, _ bool, s *sight) { s.says(taking, always); s.lower = true }, never},
		"a worse peer has begun to take":    {func(_ time.Duration, _ bool, s *sight) { s.says(taking, timeout); s.lower, s.mutual = true, true }, 2 * timeout},
		"a deaf owner of lower priority": {
			func(_ time.Duration, _ bool, s *sight) { s.says(serving, always); s.preempts, s.own.priority = true, 1 }, timeout,
		},
		"the same, with nopreempt": {func(_ time.Duration, _ bool, s *sight) { s.says(serving, always); s.own.priority = 1 }, never},
	} {
		if got := first(tt.vary, func(a actions) bool { return a.take }); got != tt.want {
			t.Errorf("%s: taken after %v, want %v", name, got, tt.want)
		}
	}
}

func TestNodeThatReceivesNothingDoesNotProbe(t *testing.T) {
	if at := first(func(_ time.Duration, _ bool, s *sight) { s.evidence = false }, func(a actions) bool { return a.probe }); at != never {
		t.Errorf("a probe after %v", at)
	}
}

func TestProbesOfAPausedProcessDoNotCount(t *testing.T) {
	s := sight{timing: usual, now: start + time.Minute, silent: start, fit: true, evidence: true, rival: rival{advertises: true}}
	if _, a := (contest{probes: quickProbes, probedAt: start + timeout}).step(s); a.take || !a.probe {
		t.Errorf("%+v", a)
	}
}

func TestWhenAnOwnerYields(t *testing.T) {
	for name, tt := range map[string]struct {
		sight
		want time.Duration
	}{
		"alone":              {sight{}, never},
		"the peer stands by": {sight{rival: rival{peer: post{stance: ready}, mutual: true, credible: true}}, never},
		"the peer can serve more": {
			sight{own: post{missing: 1}, rival: rival{peer: post{stance: ready}, mutual: true, credible: true}}, timeout / 2,
		},
		"the same, but it does not hear":     {sight{own: post{missing: 1}, rival: rival{peer: post{stance: ready}, credible: true}}, never},
		"an old peer probes for the rest":    {sight{own: post{missing: 1}, rival: rival{legacy: true, wanted: true}}, timeout / 2},
		"a rival wins the tie":               {sight{rival: rival{peer: post{stance: serving}, credible: true}}, timeout / 2},
		"a rival loses it and does not stop": {sight{lower: true, rival: rival{peer: post{stance: serving}, credible: true}}, timeout},
		"a rival receives nothing":           {sight{connected: true, rival: rival{peer: post{stance: serving, priority: 1}}}, never},
		"no arbiter, higher priority":        {sight{own: post{priority: 1}, rival: rival{peer: post{stance: serving}}}, never},
		"no arbiter, lower priority":         {sight{rival: rival{peer: post{stance: serving, priority: 1}}}, timeout / 2},
		"the peer takes and hears this node": {sight{rival: rival{peer: post{stance: taking}, mutual: true, credible: true}}, never},
		"the peer takes and does not":        {sight{lower: true, rival: rival{peer: post{stance: taking}, credible: true}}, timeout / 2},
		"an answer, higher ID":               {sight{rival: rival{claimed: true}}, timeout / 2},
		"the peer replies as a stand-in":     {sight{lower: true, rival: rival{contested: true}}, timeout / 2},
		"the same, but it advertises":        {sight{lower: true, rival: rival{contested: true, peer: post{stance: serving}}}, never},
		"answers go on, lower ID":            {sight{lower: true, rival: rival{claimed: true}}, timeout/2 + insistsAfter},
	} {
		got := first(func(_ time.Duration, _ bool, s *sight) {
			s.leased, s.alone, s.answers = true, true, true
			s.lower, s.connected, s.own, s.rival = tt.lower, tt.connected, tt.own, tt.rival
		}, func(a actions) bool {
			if a.keep == (a.yield != "") {
				t.Fatalf("%s: %+v", name, a)
			}
			return !a.keep
		})
		if got != tt.want {
			t.Errorf("%s: yields after %v, want %v", name, got, tt.want)
		}
	}
}

func TestWhenAStandbyShunsItsLeader(t *testing.T) {
	const soon = timeout/2 + timeout/3
	strand := func(s *sight) {
		s.credible, s.stranded = true, true
		s.eligible, s.connected = true, true
		s.peer.missing = 1
	}
	for name, tt := range map[string]struct {
		vary func(*sight)
		want time.Duration
	}{
		"the leader hears nobody":        {func(*sight) {}, soon},
		"it hears this node or a router": {func(s *sight) { s.credible = true }, never},
		"it does not advertise":          {func(s *sight) { s.peer.stance = unknown }, never},
		"it serves and outranks":         {func(s *sight) { s.peer.stance, s.peer.priority = serving, 150 }, never},
		"it serves and is outranked":     {func(s *sight) { s.peer.stance = serving }, soon},
		"the same with nopreempt":        {func(s *sight) { s.peer.stance, s.preempts = serving, false }, never},
		"this node is cut off":           {func(s *sight) { s.evidence = false }, never},
		"it hears only its second link":  {strand, soon},
		"the same, and this is drained":  {func(s *sight) { strand(s); s.eligible = false }, never},
		"the same, and both miss a link": {func(s *sight) { strand(s); s.own.missing = 1 }, never},
		"this node would not take over":  {func(s *sight) { s.able = false }, never},
	} {
		got := first(func(_ time.Duration, _ bool, s *sight) {
			s.fit, s.able, s.preempts, s.bound, s.own.priority = false, true, true, timeout, 100
			s.says(idle, time.Hour)
			tt.vary(s)
		}, func(a actions) bool { return a.shun })
		if got != tt.want {
			t.Errorf("%s: shuns after %v, want %v", name, got, tt.want)
		}
	}
}

func TestLeaseThatServesNothingGivesThePeerATurn(t *testing.T) {
	s := sight{timing: usual, now: start, leased: true, alone: true, fit: true, evidence: true}
	c, a := took(s).step(s)
	if !a.keep {
		t.Error("the addresses get no time to come up")
	}
	s.now += timeout
	c, a = c.step(s)
	if a.keep {
		t.Error("the lease is kept")
	}
	s.leased = false
	_, a = c.step(s)
	if a.stance != idle || a.due < s.now+timeout {
		t.Errorf("after the lease: %+v", a)
	}
}

func TestNodeThatPausesJustAfterItsTakeoverTriesAgainAtOnce(t *testing.T) {
	s := sight{timing: usual, now: start, alone: true, fit: true, evidence: true}
	c := took(s)
	s.now += timeout / 2
	if _, a := c.step(s); !a.probe {
		t.Errorf("%+v", a)
	}
}

func TestOwnerAnnouncesOnceWhenThePeerAppears(t *testing.T) {
	for name, tt := range map[string]struct {
		appear func(*sight)
		from   time.Duration
		want   int
	}{
		"it probes":           {func(s *sight) { s.probed = true }, 0, 1},
		"it serves":           {func(s *sight) { s.peer.stance = serving }, 0, 1},
		"it was never away":   {func(s *sight) { s.peer.stance = ready }, 0, 0},
		"it is back":          {func(s *sight) { s.peer.stance = ready }, time.Second, 1},
		"it keeps announcing": {func(s *sight) { s.claimed, s.peer.stance = true, serving }, 0, 10},
		"it keeps answering":  {func(s *sight) { s.claimed = true }, 0, 1},
	} {
		got := 0
		first(func(at time.Duration, _ bool, s *sight) {
			s.leased, s.alone, s.answers, s.lower = true, true, true, true
			if at >= tt.from {
				tt.appear(s)
			}
		}, func(a actions) bool {
			if a.announce {
				got++
			}
			return false
		})
		if got != tt.want {
			t.Errorf("%s: %d announcements, want %d", name, got, tt.want)
		}
	}
}

func TestOnlyTheLaterQuickProbesMayBeLeftOut(t *testing.T) {
	for advertises, want := range map[bool]time.Duration{true: timeout - 20*ms, false: never} {
		if got := first(func(_ time.Duration, _ bool, s *sight) { s.advertises = advertises }, func(a actions) bool { return a.confirms }); got != want {
			t.Errorf("the peer advertises: %t; the first such probe is after %v, want %v", advertises, got, want)
		}
	}
}

func TestBarredOwnerWithoutALinkLetsItsLeaseRunOut(t *testing.T) {
	for name, tt := range map[string]struct{ barred, unplugged, renews bool }{
		"it hands over on working links": {barred: true, renews: true},
		"it serves its other links":      {unplugged: true, renews: true},
		"its sync group has lost a link": {barred: true, unplugged: true},
	} {
		s := sight{timing: usual, now: start, leased: true, alone: true, answers: true, fit: !tt.barred, barred: tt.barred, unplugged: tt.unplugged}
		// A yield would also end a hand-over that works.
		if _, a := (contest{}).step(s); a.keep != tt.renews || a.yield != "" {
			t.Errorf("%s: got %+v, want keep %v and no yield", name, a, tt.renews)
		}
	}
}
