package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

// Control sequences of ECMA-48 and xterm.
const (
	enterScreen = "\x1b[?1049h\x1b[?25l" // alternate screen, no cursor
	leaveScreen = "\x1b[?25h\x1b[?1049l"
	clearRow    = "\x1b[%dH\x1b[2K" // and put the cursor at its start
	styleNone   = "\x1b[m"
	styleBold   = "\x1b[1m"
	styleBar    = "\x1b[7m"
	styleBad    = "\x1b[31m"
	styleGood   = "\x1b[32m"
	styleWarn   = "\x1b[33m"
)

var (
	// keyPattern is one key: a control sequence or a character.
	keyPattern = regexp.MustCompile(`\x1b\[[0-9;]*[A-Z~]|.`)
	// quitKeys are q, Ctrl-C and Ctrl-D.
	quitKeys = []string{"q", "\x03", "\x04"}
)

// A frame is what the live view shows of one moment.
type frame struct {
	title, style string
	text         string
	at           time.Time
}

// A screen lays a frame out between a title bar and a line of help. It does no input or output.
type screen struct {
	frame
	width, height int
	top           int // the first row of the text that is shown
	colour        bool
}

// room is the number of rows that are left for the text.
func (s *screen) room() int { return max(s.height-2, 1) }

// scroll moves the text as less does for the key.
func (s *screen) scroll(key string) {
	switch key {
	case "j", "\x1b[B":
		s.top++
	case "k", "\x1b[A":
		s.top--
	case " ", "\x1b[6~":
		s.top += s.room()
	case "b", "\x1b[5~":
		s.top -= s.room()
	}
}

// rows returns what each row of the terminal shows. Long lines are wrapped, since the end of a
// warning says what to do.
func (s *screen) rows() []string {
	var body []string
	for line := range strings.SplitSeq(strings.TrimSuffix(s.text, "\n"), "\n") {
		for _, part := range wrapRow(line, s.width) {
			body = append(body, s.paint(styleOf(line), part))
		}
	}
	s.top = max(min(s.top, len(body)-s.room()), 0)
	help := "q quit"
	if len(body) > s.room() {
		help += fmt.Sprintf("   j/k, space/b scroll   rows %d-%d of %d", s.top+1, s.top+s.room(), len(body))
	}
	bar := func(style, text string) string {
		return s.paint(style+styleBar, fmt.Sprintf("%-*.*s", s.width, s.width, text))
	}
	shown := make([]string, s.room())
	copy(shown, body[s.top:])
	return slices.Concat([]string{bar(s.style, "raftvip: "+s.title+"   "+display.Time(s.at))}, shown, []string{bar("", help)})
}

// draw returns the output that paints the screen row by row, which does not flicker.
func (s *screen) draw() string {
	var b strings.Builder
	for i, row := range s.rows() {
		fmt.Fprintf(&b, clearRow+"%s", i+1, row)
	}
	return b.String()
}

func (s *screen) paint(style, text string) string {
	if !s.colour || style == "" {
		return text
	}
	return style + text + styleNone
}

// styleOf picks out the lines of a status that the eye should find first.
func styleOf(line string) string {
	switch word, _, _ := strings.Cut(line, " "); word {
	case "error:", "outage:", "unknown:":
		return styleBad
	case "warning:", "degraded:":
		return styleWarn
	case "owner", "ADDRESS", "GROUP", "NODE", "WHEN":
		return styleBold
	}
	return ""
}
