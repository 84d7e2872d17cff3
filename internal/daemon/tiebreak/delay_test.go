package tiebreak

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

func TestEndOfDelay(t *testing.T) {
	const s, began = time.Second, 100 * time.Second
	for name, tt := range map[string]struct {
		global          config.Global
		unheardAt, want time.Duration
	}{
		"no delay":                   {config.Global{}, 112 * s, 0},
		"a peer heard at once":       {config.Global{StartupDelay: 15 * s}, 0, 0},
		"a peer unheard until later": {config.Global{StartupDelay: 15 * s}, 112 * s, 112 * s},
		"a peer unheard throughout":  {config.Global{StartupDelay: 15 * s}, 140 * s, 115 * s},
		"the later of two delays":    {config.Global{StartupDelay: 15 * s, DelayAfterBoot: 130 * s}, 140 * s, 130 * s},
	} {
		if got := endOfDelay(tt.global, began, tt.unheardAt); got != tt.want {
			t.Errorf("%s: endOfDelay(%v) = %v, want %v", name, tt.unheardAt, got, tt.want)
		}
	}
}
