package pair

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/identity"
)

const timeout = 300 * time.Millisecond

func TestAdvance(t *testing.T) {
	shared, holder, out := Position{3, Shared}, Position{3, Holder}, Position{3, Out}
	for name, tt := range map[string]struct {
		facts
		want Position
	}{
		"nothing is known":                  {facts{own: shared}, shared},
		"the cell has this node's name":     {facts{own: shared, cell: verdict{round: 3, won: true}}, holder},
		"the cell has the peer's name":      {facts{own: shared, cell: verdict{round: 3, lost: true}}, out},
		"the cell is of an earlier round":   {facts{own: shared, cell: verdict{round: 2, won: true}}, shared},
		"a win does not undo a gift":        {facts{own: out, cell: verdict{round: 3, won: true}}, out},
		"a late loss does not end a hold":   {facts{own: holder, cell: verdict{round: 3, lost: true}}, holder},
		"the peer is out":                   {facts{own: shared, peer: out}, holder},
		"the peer was out a round ago":      {facts{own: shared, peer: Position{2, Out}}, shared},
		"both are out, lower ID":            {facts{own: out, peer: out, lower: true}, holder},
		"both are out, higher ID":           {facts{own: out, peer: out}, out},
		"an operator dismisses the holder":  {facts{own: out, peer: holder, dismissed: true}, Position{5, Holder}},
		"a dismissed holder comes back":     {facts{own: holder, peer: Position{5, Holder}}, Position{5, Shared}},
		"a gift":                            {facts{own: shared, peer: shared, offers: true}, out},
		"a holder cannot give":              {facts{own: holder, peer: out, offers: true}, holder},
		"a return":                          {facts{own: holder, peer: out, returnable: true}, Position{4, Shared}},
		"the holder keeps the vote":         {facts{own: holder, peer: out, returnable: true, keeps: true}, holder},
		"the peer has begun the next round": {facts{own: out, peer: Position{4, Holder}}, Position{4, Shared}},
	} {
		if got, reason := advance(tt.facts); got != tt.want || (reason == "") != (got == tt.own) {
			t.Errorf("%s: %v (%q), want %v", name, got, reason, tt.want)
		}
	}
}

func TestPlace(t *testing.T) {
	for name, tt := range map[string]struct {
		circumstances
		offers, keeps bool
	}{
		"a register decides":    {circumstances{inTouch: true, peerOwns: true}, false, false},
		"a create is in doubt":  {circumstances{inTouch: true, doubt: true}, true, false},
		"this node owns":        {circumstances{inTouch: true, followsOwner: true}, false, true},
		"the peer owns":         {circumstances{inTouch: true, followsOwner: true, peerOwns: true}, true, false},
		"this node stops":       {circumstances{inTouch: true, followsOwner: true, stopping: true}, true, false},
		"this node stops alone": {circumstances{stopping: true}, false, true},
		"the peer stops":        {circumstances{inTouch: true, peerStopping: true}, false, true},
	} {
		if offers, keeps := place(tt.circumstances); offers != tt.offers || keeps != tt.keeps {
			t.Errorf("%s: offers %t, keeps %t", name, offers, keeps)
		}
	}
}

func TestCovers(t *testing.T) {
	type ends = map[string]identity.Position
	at := func(term, index uint64) identity.Position { return identity.Position{Term: term, Index: index} }
	holder := Logs{7, ends{"default": at(4, 9), "g1": at(2, 3)}}
	for name, tt := range map[string]struct {
		peer Logs
		want bool
	}{
		"the same":                     {holder, true},
		"a later term":                 {Logs{7, ends{"default": at(5, 8), "g1": at(2, 3)}}, true},
		"nothing reported":             {Logs{}, false},
		"an entry is missing":          {Logs{7, ends{"default": at(4, 9), "g1": at(2, 2)}}, false},
		"no entry of the current term": {Logs{7, ends{"default": at(3, 9), "g1": at(2, 3)}}, false},
		"another group":                {Logs{7, ends{"default": at(4, 9), "g0": at(2, 3)}}, false},
		"a group that has ended":       {Logs{7, ends{"default": at(4, 9), "g1": at(2, 3), "g0": at(1, 1)}}, false},
		"not applied":                  {Logs{6, holder.Ends}, false},
	} {
		if got := tt.peer.covers(holder); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestRestLastsAWholePromise(t *testing.T) {
	const start = time.Hour
	if (rest{}).step(start, timeout, true, false).running {
		t.Error("a rest began although the peer is behind")
	}
	r := rest{}.step(start, timeout, true, true)
	if r.complete(start+timeout-1, timeout) || !r.complete(start+timeout, timeout) {
		t.Errorf("%+v is not complete exactly one promise after its start", r)
	}
	if again := r.step(start+1, timeout, false, true).step(start+2, timeout, true, true); again.complete(start+timeout, timeout) {
		t.Error("an interrupted rest counts")
	}
	if r.step(start+3*timeout, timeout, true, false).running {
		t.Error("a peer that stays behind blocks commits")
	}
}

func TestUrgency(t *testing.T) {
	for name, tt := range map[string]struct {
		leading                   bool
		fit, outdone              bool
		silence, noticed, claimIn time.Duration
		prepare                   bool
	}{
		"a healthy leader":         {true, true, false, timeout / 3, timeout, timeout / 6, false},
		"an unanswered leader":     {true, true, false, timeout / 2, timeout, 0, true},
		"a leader that was paused": {true, true, false, timeout, 0, timeout / graceShare, true},
		"a leader that is outdone": {true, true, true, timeout, timeout, timeout, false},
		"an overdue heartbeat":     {false, true, false, timeout / 2, timeout, timeout / 2, true},
		"a silent leader":          {false, true, false, timeout, timeout, 0, true},
		"a node that cannot own":   {false, false, false, timeout, timeout, unfitDelay, false},
		"the same, after a while":  {false, false, false, timeout + unfitDelay, timeout, 0, true},
	} {
		claimIn, prepare := urgency(View{Leading: tt.leading, Silence: tt.silence, Promise: timeout, Pace: timeout / 3}, tt.fit, tt.outdone, tt.noticed)
		if claimIn != tt.claimIn || prepare != tt.prepare {
			t.Errorf("%s: claim in %v, prepare %t", name, claimIn, prepare)
		}
	}
}

func TestNodeThatWaitsForItsDiskClaimsLaterUnlessItLeads(t *testing.T) {
	for _, leading := range []bool{true, false} {
		v := View{Leading: leading, Stalled: true, Silence: timeout, Promise: timeout, Pace: timeout / 3}
		if claimIn, _ := urgency(v, true, false, timeout); (claimIn <= 0) != leading {
			t.Errorf("leading %t: claim in %v", leading, claimIn)
		}
	}
}
