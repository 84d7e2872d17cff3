package cloud

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
)

func TestDecide(t *testing.T) {
	const promise, pace = 2 * time.Second, 500 * time.Millisecond
	alone, leased, ready := pair.View{Silence: promise}, pair.View{OnLAN: true}, Role{Fit: true, MayAsk: true}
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
		"a standby that gets the traffic":      {alone, Role{Fit: true, Here: true, Useless: true}, pace, take},
	} {
		tt.view.Promise, tt.view.Pace = promise, pace
		if got := decide(tt.view, tt.role, tt.watched); got != tt.want {
			t.Errorf("%s: action %d, want %d", name, got, tt.want)
		}
	}
}
