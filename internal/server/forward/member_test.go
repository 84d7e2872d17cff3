package forward

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/testutil"
)

// TestRequestIsRetriedUntilTheMemberKnowsTheCaller: a member that has just started is asked until it knows who asks.
func TestRequestIsRetriedUntilTheMemberKnowsTheCaller(t *testing.T) {
	early, gone, other := state.Refuse(state.CodeNotLeader, "", "does not know"), state.Refuse(state.CodeNotMember, "", "no member"), errors.New("reset")
	for name, tt := range map[string]struct {
		answers []error // the last one again and again
		asked   int
		want    error
	}{
		"at once":      {[]error{nil}, 1, nil},
		"soon":         {[]error{early, early, nil}, 3, nil},
		"no member":    {[]error{early, gone}, 2, gone},
		"not answered": {[]error{other}, 1, other},
		"never":        {[]error{early}, 10, early},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 950*time.Millisecond)
			defer cancel()
			asked := 0
			err := RetryUntilKnown(ctx, func() error {
				asked++
				return tt.answers[min(asked, len(tt.answers))-1]
			})
			if !errors.Is(err, tt.want) || asked != tt.asked {
				t.Errorf("%s: %v after %d, want %v after %d", name, err, asked, tt.want, tt.asked)
			}
		})
	}
}
