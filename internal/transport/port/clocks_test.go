package port

import (
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestClockErrorsInHandshakesAreReported(t *testing.T) {
	var c ClockFaults
	now, clock := time.Now(), fmt.Errorf("dial: %w", pki.ErrClock)
	for _, step := range []struct {
		what       string
		after      time.Duration
		dial       error
		news, told bool
	}{
		{"another failure", 0, io.EOF, false, false},
		{"the first", 0, clock, true, true},
		{"the second", clockFaultLasts - 1, clock, false, true},
		{"another failure after it", clockFaultLasts - 1, io.EOF, false, true},
		{"a minute later", 1, io.EOF, false, false},
		{"again", 0, clock, true, true},
		{"the clock is set", 0, nil, false, false},
	} {
		now = now.Add(step.after)
		if news, told := c.note("n2", step.dial, now), c.Of("n2", now) != nil; news != step.news || told != step.told {
			t.Errorf("%s: news %v, told %v", step.what, news, told)
		}
	}
}
