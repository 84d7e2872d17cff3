package cloud

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
)

func TestDecide(t *testing.T) {
	const promise, pace = 2 * time.Second, 500 * time.Millisecond
	alone, leased, ready := pair.View{Silence: promise}, pair.View{OnLAN: true}, Role{Fit: true, MayAsk: true}
	routed := func(age time.Duration, rival *Claim) Role {
		return Role{Routed: true, Fit: true, MayAsk: true, Age: age, Rival: rival}
	}
	for name, tt := range map[string]struct {
		view    pair.View
		role    Role
		watched time.Duration
		want    action
	}{
		"an owner without the API":             {pair.View{Backed: true}, Role{Owning: true}, 0, keep},
		"an owner that has lost the address":   {leased, Role{Owning: true, Lost: true}, pace, yield},
		"an owner whose peer stands in":        {pair.View{OnLAN: true, Contested: true}, Role{Owning: true}, pace, yield},
		"a node that has yielded":              {alone, Role{Fit: true, Lost: true}, pace, standBy},
		"a standby":                            {alone, ready, pace, take},
		"a standby within its promise":         {pair.View{Silence: promise - 1}, ready, pace, standBy},
		"a standby after its own pause":        {alone, ready, 0, standBy},
		"a standby without the API":            {alone, Role{Fit: true}, pace, standBy},
		"an unfit standby":                     {alone, Role{MayAsk: true}, pace, standBy},
		"a standby whose services are down":    {alone, Role{Fit: true, MayAsk: true, Useless: true}, pace, standBy},
		"a standby whose check fails":          {alone, Role{Fit: true, MayAsk: true, WorseFor: time.Minute}, pace, standBy},
		"the same, with a free address":        {alone, Role{Fit: true, MayAsk: true, WorseFor: time.Minute, Vacant: true}, pace, take},
		"a check that fails with the peer":     {pair.View{Silence: time.Hour}, Role{Fit: true, MayAsk: true, WorseFor: time.Hour - time.Second}, pace, take},
		"a check that fails just before":       {alone, Role{Fit: true, MayAsk: true, WorseFor: promise + 2*time.Second}, pace, take},
		"a standby without its end":            {alone, Role{Fit: true, MayAsk: true, EndLost: true}, pace, standBy},
		"the same, and nobody has the address": {alone, Role{Fit: true, MayAsk: true, EndLost: true, Vacant: true}, pace, take},
		"an owner without its end":             {leased, Role{Owning: true, EndLost: true}, pace, keep},
		"routed: a standby":                    {alone, routed(promise+pace, nil), pace, take},
		"routed: a new process":                {alone, routed(promise, nil), pace, standBy},
		"routed: the peer claims":              {alone, routed(promise+pace, &Claim{Leading: true}), pace, standBy},
		"routed: an incumbent claims":          {leased, Role{Routed: true, Owning: true, Rival: &Claim{Incumbent: true}, LowerID: true}, pace, yield},
		"a standby that gets the traffic":      {alone, Role{Fit: true, Here: true, Useless: true}, pace, take},
	} {
		tt.view.Promise, tt.view.Pace = promise, pace
		if got := decide(tt.watched, tt.view, tt.role, absence{}); got != tt.want {
			t.Errorf("%s: action %d, want %d", name, got, tt.want)
		}
	}
}

func TestWhichRoutedOwnerStays(t *testing.T) {
	// Each letter is a second. The node's lease is backed (b), its own (o) or has ended (-). With w it serves worse than its
	// peer, and with c the peer replies as a stand-in.
	for _, tt := range []struct {
		name, seconds string
		want          action
	}{
		{"it has never stopped", "booc", keep},
		{"it took over itself", "-ooc", yield},
		{"it was paused", "b-oc", yield},
		{"it served worse for a moment", "bwoc", yield},
		{"the peer does not yield", "bocccccc", yield},
		{"the peer has been away again", "bccccocc", keep},
	} {
		var seen absence
		var got action
		for i, c := range tt.seconds {
			now := time.Hour + time.Duration(i)*time.Second
			v := pair.View{Backed: c == 'b', OnLAN: c != '-', Contested: c == 'c', Leading: true}
			r := Role{Routed: true, Fit: true, Owning: c != '-', Outdone: c == 'w'}
			if i == 0 {
				seen = absenceAt(now, v, r)
			}
			seen = seen.step(now, v, r)
			got = decide(now, v, r, seen)
		}
		if got != tt.want {
			t.Errorf("%s: action %d, want %d", tt.name, got, tt.want)
		}
	}
}

func TestOneOfTwoClaimsLoses(t *testing.T) {
	all := []Claim{{}, {Incumbent: true}, {Leading: true}, {Incumbent: true, Leading: true}}
	for _, c := range all {
		for _, reached := range []int{0, 1, 20} {
			c.Counted, c.Reached = true, reached
			all = append(all, c)
		}
	}
	for _, lower := range all {
		for _, higher := range all {
			if lower.losesTo(higher, true) == higher.losesTo(lower, false) {
				t.Errorf("of %+v and %+v, both lose or neither does", lower, higher)
			}
		}
	}
	if standIn := (Claim{Counted: true, Reached: 20}); !standIn.losesTo(Claim{Incumbent: true}, true) {
		t.Error("a stand-in stays beside an incumbent that does not count, and so follows the older rule")
	}
	if leader := (Claim{Leading: true}); !leader.losesTo(Claim{}, true) {
		t.Error("a leader stays by the claims, although it yields to its peer's replies")
	}
}
