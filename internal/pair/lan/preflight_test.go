package lan

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
)

func TestPauseAfterAPreflight(t *testing.T) {
	passed, failed := pair.Preflight{Done: true}, pair.Preflight{Done: true, Fault: "the gateway does not answer"}
	for name, tt := range map[string]struct {
		result   pair.Preflight
		peerAway bool
		gateway  rating
		want     time.Duration
	}{
		"passed":                  {result: passed, gateway: ratedPrompt, want: time.Minute},
		"failed":                  {result: failed, want: 5 * time.Second},
		"no result":               {want: time.Second},
		"failed without the peer": {result: failed, peerAway: true, want: time.Second},
		"slow once":               {result: passed, gateway: ratedDoubtful, want: time.Second},
		"slow once, then silent":  {result: failed, gateway: ratedDoubtful, want: 5 * time.Second},
		"slow twice":              {result: passed, gateway: ratedSlow, want: time.Minute},
	} {
		if got := pauseAfter(tt.result, tt.peerAway, tt.gateway); got != tt.want {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

func TestPromptGatewayIsSlowAfterTwoTestsInARow(t *testing.T) {
	var got rating
	for i, step := range []struct {
		prompt bool
		want   rating
	}{
		{false, ratedSlow}, {true, ratedPrompt}, {false, ratedDoubtful}, {true, ratedPrompt}, {false, ratedDoubtful}, {false, ratedSlow},
	} {
		if got = got.after(step.prompt); got != step.want {
			t.Fatalf("test %d: the rating is %d, want %d", i+1, got, step.want)
		}
	}
}
