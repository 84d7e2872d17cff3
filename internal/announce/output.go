package announce

import (
	"bytes"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

const (
	// maxLogLines limits the lines of driver output that are logged per second.
	maxLogLines = 20
	// maxLogBytes limits the logged length of a line.
	maxLogBytes = 500
	// Reading pauses for floodPause after each floodLines or floodBytes, so that a driver that
	// floods its output costs little CPU time.
	floodLines = 1000
	floodBytes = 16 << 10
	floodPause = 10 * time.Millisecond
)

// An outputLogger logs driver output other than answers. It is not safe for concurrent use.
type outputLogger struct {
	log     *slog.Logger
	rest    []byte    // the incomplete last line
	since   time.Time // start of the current second
	lines   int       // lines in the current second
	leftOut int
}

// Write implements io.Writer; it never fails.
func (c *outputLogger) Write(b []byte) (int, error) {
	n := len(b)
	if n >= floodBytes {
		time.Sleep(floodPause)
	}
	for {
		line, after, ended := bytes.Cut(b, []byte("\n"))
		c.rest = append(c.rest, line[:min(len(line), max(maxLogBytes-len(c.rest), 0))]...)
		if !ended {
			return n, nil
		}
		c.say(string(c.rest))
		c.rest, b = c.rest[:0], after
	}
}

func (c *outputLogger) say(line string) {
	now := time.Now()
	if now.Sub(c.since) > time.Second {
		if c.leftOut > 0 {
			c.log.Warn("driver output exceeds the log limit; lines were dropped", "lines", c.leftOut)
		}
		c.since, c.lines, c.leftOut = now, 0, 0
	}
	if c.lines++; c.lines > maxLogLines {
		if c.leftOut++; c.leftOut%floodLines == 0 {
			time.Sleep(floodPause)
		}
		return
	}
	c.log.Info("driver says", "text", display.Line(line[:min(len(line), maxLogBytes)]))
}
