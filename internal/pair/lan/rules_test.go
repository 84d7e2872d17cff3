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
func first(vary func(elapsed time.Duration, probed bool, in *input), action func(actions) bool) time.Duration {
	var c contest
	var a actions
	for elapsed := timeout / 2; elapsed < 10*time.Second; elapsed += ms {
		in := input{timing: usual, now: start + elapsed, silent: start, bound: timeout - elapsed}
		in.fit, in.evidence, in.advertises = true, true, true
		vary(elapsed, a.probe, &in)
		c, a = c.step(in)
		if action(a) {
			return elapsed
		}
	}
	return never
}

// says makes the peer advertise a state until an instant.
func (in *input) says(state groupState, until time.Duration) {
	if in.now <= start+until {
		in.peer.state, in.heardAt = state, in.now
	}
}

func TestWhenAStandbyTakesOver(t *testing.T) {
	const slow, always = 4 * ms, time.Hour // slow is what rounding adds to four probes
	for name, tt := range map[string]struct {
		vary func(at time.Duration, probed bool, in *input)
		want time.Duration
	}{
		"nobody answers":        {func(time.Duration, bool, *input) {}, timeout},
		"this node is unfit":    {func(_ time.Duration, _ bool, in *input) { in.fit = false }, never},
		"this node is cut off":  {func(_ time.Duration, _ bool, in *input) { in.evidence = false }, never},
		"this node was cut off": {func(_ time.Duration, _ bool, in *input) { in.reconnected = start + timeout }, 2 * timeout},
		"the same, and its peer is idle": {
			func(_ time.Duration, _ bool, in *input) { in.says(idle, always); in.reconnected = start + timeout }, 2 * timeout,
		},
		"a promise runs":       {func(at time.Duration, _ bool, in *input) { in.bound = 3*timeout - at }, 3 * timeout},
		"the owner advertises": {func(_ time.Duration, _ bool, in *input) { in.says(serving, always) }, never},
		"the owner then dies":  {func(_ time.Duration, _ bool, in *input) { in.says(serving, 2*timeout) }, 3 * timeout},
		"the owner's lease ends": {func(_ time.Duration, _ bool, in *input) {
			in.says(idle, always)
			in.says(serving, 2*timeout)
		}, 2*timeout + 31*ms},
		"the owner only answers": {func(_ time.Duration, probed bool, in *input) { in.claimed = probed }, never},
		// The owner may have renewed its lease until the first unanswered probe.
		"the owner answers once": {
			func(at time.Duration, probed bool, in *input) { in.claimed = probed && at < timeout }, 300*ms + 2*timeout + slow/2,
		},
		"advertisements are not known": {func(_ time.Duration, _ bool, in *input) { in.advertises = false }, timeout*3/2 + slow/2},
		"the same, and the daemon is dead": {
			func(at time.Duration, probed bool, in *input) {
				in.advertises, in.claimed = false, probed && at < 297*ms
			}, 300*ms + timeout + slow/2,
		},
		"the peer replies as a stand-in": {func(_ time.Duration, _ bool, in *input) { in.contested, in.lower = true, true }, never},
		"both probe, higher ID":          {func(_ time.Duration, _ bool, in *input) { in.probed = true }, never},
		"both probe, lower ID":           {func(_ time.Duration, _ bool, in *input) { in.probed, in.lower = true, true }, timeout},
		"a better peer is ready":         {func(_ time.Duration, _ bool, in *input) { in.says(ready, always); in.credible = true }, never},
		"a better peer receives nothing": {func(_ time.Duration, _ bool, in *input) { in.says(ready, always) }, timeout * 3 / 2},
		"a peer that can serve less": {
			func(_ time.Duration, _ bool, in *input) {
				in.says(ready, always)
				in.credible, in.peer.missing = true, 1
			}, timeout * 3 / 2,
		},
		"a peer takes without hearing this": {func(_ time.Duration, _ bool, in *input) { in.says(taking, always); in.lower = true }, never},
		"a worse peer has begun to take": {
			func(_ time.Duration, _ bool, in *input) { in.says(taking, timeout); in.lower, in.mutual = true, true }, 2 * timeout,
		},
		"a deaf owner of lower priority": {
			func(_ time.Duration, _ bool, in *input) {
				in.says(serving, always)
				in.preempts, in.own.priority = true, 1
			}, timeout,
		},
		"the same, with nopreempt": {func(_ time.Duration, _ bool, in *input) { in.says(serving, always); in.own.priority = 1 }, never},
	} {
		if got := first(tt.vary, func(a actions) bool { return a.take }); got != tt.want {
			t.Errorf("%s: taken after %v, want %v", name, got, tt.want)
		}
	}
}

func TestNodeThatReceivesNothingDoesNotProbe(t *testing.T) {
	if at := first(func(_ time.Duration, _ bool, in *input) { in.evidence = false }, func(a actions) bool { return a.probe }); at != never {
		t.Errorf("a probe after %v", at)
	}
}

func TestProbesOfAPausedProcessDoNotCount(t *testing.T) {
	in := input{timing: usual, now: start + time.Minute, silent: start, fit: true, evidence: true, peerState: peerState{advertises: true}}
	if _, a := (contest{probes: quickProbes, probedAt: start + timeout}).step(in); a.take || !a.probe {
		t.Errorf("%+v", a)
	}
}

func TestWhenAnOwnerYields(t *testing.T) {
	for name, tt := range map[string]struct {
		input
		want time.Duration
	}{
		"alone":              {input{}, never},
		"the peer stands by": {input{peerState: peerState{peer: entry{state: ready}, mutual: true, credible: true}}, never},
		"the peer can serve more": {
			input{own: entry{missing: 1}, peerState: peerState{peer: entry{state: ready}, mutual: true, credible: true}}, timeout / 2,
		},
		"the same, but it does not hear":            {input{own: entry{missing: 1}, peerState: peerState{peer: entry{state: ready}, credible: true}}, never},
		"a second owner wins the tie":               {input{peerState: peerState{peer: entry{state: serving}, credible: true}}, timeout / 2},
		"a second owner loses it and does not stop": {input{lower: true, peerState: peerState{peer: entry{state: serving}, credible: true}}, timeout},
		"a second owner receives nothing":           {input{connected: true, peerState: peerState{peer: entry{state: serving, priority: 1}}}, never},
		"no arbiter, higher priority":               {input{own: entry{priority: 1}, peerState: peerState{peer: entry{state: serving}}}, never},
		"no arbiter, lower priority":                {input{peerState: peerState{peer: entry{state: serving, priority: 1}}}, timeout / 2},
		"the peer takes and hears this node":        {input{peerState: peerState{peer: entry{state: taking}, mutual: true, credible: true}}, never},
		"the peer takes and does not":               {input{lower: true, peerState: peerState{peer: entry{state: taking}, credible: true}}, timeout / 2},
		"an answer, higher ID":                      {input{peerState: peerState{claimed: true}}, timeout / 2},
		"the peer replies as a stand-in":            {input{lower: true, peerState: peerState{contested: true}}, timeout / 2},
		"the same, but it advertises":               {input{lower: true, peerState: peerState{contested: true, peer: entry{state: serving}}}, never},
		"answers go on, lower ID":                   {input{lower: true, peerState: peerState{claimed: true}}, timeout/2 + insistsAfter},
	} {
		got := first(func(_ time.Duration, _ bool, in *input) {
			in.leased, in.alone, in.answers = true, true, true
			in.lower, in.connected, in.own, in.peerState = tt.lower, tt.connected, tt.own, tt.peerState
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
	strand := func(in *input) {
		in.credible, in.stranded = true, true
		in.eligible, in.connected = true, true
		in.peer.missing = 1
	}
	for name, tt := range map[string]struct {
		vary func(*input)
		want time.Duration
	}{
		"the leader hears nobody":        {func(*input) {}, soon},
		"it hears this node or a router": {func(in *input) { in.credible = true }, never},
		"it does not advertise":          {func(in *input) { in.peer.state = unknown }, never},
		"it serves and outranks":         {func(in *input) { in.peer.state, in.peer.priority = serving, 150 }, never},
		"it serves and is outranked":     {func(in *input) { in.peer.state = serving }, soon},
		"the same with nopreempt":        {func(in *input) { in.peer.state, in.preempts = serving, false }, never},
		"this node is cut off":           {func(in *input) { in.evidence = false }, never},
		"it hears only its second link":  {strand, soon},
		"the same, and this is drained":  {func(in *input) { strand(in); in.eligible = false }, never},
		"the same, and both miss a link": {func(in *input) { strand(in); in.own.missing = 1 }, never},
		"this node would not take over":  {func(in *input) { in.able = false }, never},
	} {
		got := first(func(_ time.Duration, _ bool, in *input) {
			in.fit, in.able, in.preempts, in.bound, in.own.priority = false, true, true, timeout, 100
			in.says(idle, time.Hour)
			tt.vary(in)
		}, func(a actions) bool { return a.shun })
		if got != tt.want {
			t.Errorf("%s: shuns after %v, want %v", name, got, tt.want)
		}
	}
}

func TestLeaseThatServesNothingGivesThePeerATurn(t *testing.T) {
	in := input{timing: usual, now: start, leased: true, alone: true, fit: true, evidence: true}
	c, a := took(in).step(in)
	if !a.keep {
		t.Error("the addresses get no time to come up")
	}
	in.now += timeout
	c, a = c.step(in)
	if a.keep {
		t.Error("the lease is kept")
	}
	in.leased = false
	_, a = c.step(in)
	if a.state != idle || a.due < in.now+timeout {
		t.Errorf("after the lease: %+v", a)
	}
}

func TestNodeThatPausesJustAfterItsTakeoverTriesAgainAtOnce(t *testing.T) {
	in := input{timing: usual, now: start, alone: true, fit: true, evidence: true}
	c := took(in)
	in.now += timeout / 2
	if _, a := c.step(in); !a.probe {
		t.Errorf("%+v", a)
	}
}

func TestOwnerAnnouncesOnceWhenThePeerAppears(t *testing.T) {
	for name, tt := range map[string]struct {
		appear func(*input)
		from   time.Duration
		want   int
	}{
		"it probes":           {func(in *input) { in.probed = true }, 0, 1},
		"it serves":           {func(in *input) { in.peer.state = serving }, 0, 1},
		"it was never away":   {func(in *input) { in.peer.state = ready }, 0, 0},
		"it is back":          {func(in *input) { in.peer.state = ready }, time.Second, 1},
		"it keeps announcing": {func(in *input) { in.claimed, in.peer.state = true, serving }, 0, 10},
		"it keeps answering":  {func(in *input) { in.claimed = true }, 0, 1},
	} {
		got := 0
		first(func(at time.Duration, _ bool, in *input) {
			in.leased, in.alone, in.answers, in.lower = true, true, true, true
			if at >= tt.from {
				tt.appear(in)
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
		if got := first(func(_ time.Duration, _ bool, in *input) { in.advertises = advertises }, func(a actions) bool { return a.confirms }); got != want {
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
		in := input{timing: usual, now: start, leased: true, alone: true, answers: true, fit: !tt.barred, barred: tt.barred, unplugged: tt.unplugged}
		// A yield would also end a hand-over that works.
		if _, a := (contest{}).step(in); a.keep != tt.renews || a.yield != "" {
			t.Errorf("%s: got %+v, want keep %v and no yield", name, a, tt.renews)
		}
	}
}
