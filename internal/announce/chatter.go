package announce

import (
	"bytes"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

const (
	// maxChatter is how many lines of a driver's come into the log in a second.
	maxChatter = 20
	// maxSaid is how much of a line comes into the log, in bytes.
	maxSaid = 500
	// A driver that floods its output has to wait for floodPause after each floodLines or
	// floodBytes, so that to read it costs little.
	floodLines = 1000
	floodBytes = 16 << 10
	floodPause = 10 * time.Millisecond
)

// chatter logs the lines that a driver writes beside its answers. It is for one goroutine.
type chatter struct {
	log     *slog.Logger
	rest    []byte    // of a line that has not ended
	since   time.Time // of this second
	lines   int       // in it
	leftOut int
}

// Write implements io.Writer; it never fails.
func (c *chatter) Write(b []byte) (int, error) {
	n := len(b)
	if n >= floodBytes {
		time.Sleep(floodPause)
	}
	for {
		line, after, ended := bytes.Cut(b, []byte("\n"))
		c.rest = append(c.rest, line[:min(len(line), max(maxSaid-len(c.rest), 0))]...)
		if !ended {
			return n, nil
		}
		c.say(string(c.rest))
		c.rest, b = c.rest[:0], after
	}
}

func (c *chatter) say(line string) {
	now := time.Now()
	if now.Sub(c.since) > time.Second {
		if c.leftOut > 0 {
			c.log.Warn("driver said more than is logged", "lines", c.leftOut)
		}
		c.since, c.lines, c.leftOut = now, 0, 0
	}
	if c.lines++; c.lines > maxChatter {
		if c.leftOut++; c.leftOut%floodLines == 0 {
			time.Sleep(floodPause)
		}
		return
	}
	c.log.Info("driver says", "text", display.Line(line[:min(len(line), maxSaid)]))
}
