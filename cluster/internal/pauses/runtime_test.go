package pauses

import (
	"testing"
	"time"
)

func TestOnlyTimeThatAMemberHasMissedConfirmsAPause(t *testing.T) {
	const pace, silence = 100 * time.Millisecond, 1500 * time.Millisecond
	for name, tt := range map[string]struct {
		// The member's clock advances by steps. Its reply takes delay.
		steps       int
		step, delay time.Duration
		want        bool
	}{
		"its timer fires on time":    {steps: 10, step: pace + wakeAfter},
		"the same on a slow network": {steps: 10, step: pace + wakeAfter, delay: 2 * silence},
		"its timer is late":          {steps: 1, step: silence, want: true},
		"its clock stands still":     {want: true},
	} {
		now := time.Hour
		member := runTime{now: func() time.Duration { return now }, timer: time.NewTimer(time.Hour)}
		member.heard(pace)
		before := reading{Ran: member.read()}
		for range tt.steps {
			now += tt.step
			member.woken()
		}
		after := reading{Ran: member.read(), sent: silence, received: silence + tt.delay}
		if got := after.confirms(Pause{Length: silence}, before); got != tt.want {
			t.Errorf("%s: confirmed %t", name, got)
		}
	}
}
