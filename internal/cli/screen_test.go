package cli

import (
	"strings"
	"testing"
)

func TestScreenScrolls(t *testing.T) {
	for typed, want := range map[string]string{
		"":             "one||a long",
		"k":            "one||a long",
		"j":            "|a long|line",
		"\x1b[B\x1b[B": "a long|line|last",
		"   ":          "a long|line|last",
		"   k":         "|a long|line",
	} {
		s := screen{frame: frame{text: "one\n\na long line\nlast\n"}, width: 6, height: 5}
		rows := s.rows()
		for _, key := range keyPattern.FindAllString(typed, -1) {
			s.scroll(key)
			rows = s.rows()
		}
		if got := strings.Join(rows, "|"); got != "raftvi|"+want+"|q quit" {
			t.Errorf("after %q: %q, want %q between the bars", typed, got, want)
		}
	}
}

func TestScreenWrapsBetweenWords(t *testing.T) {
	for line, want := range map[string]string{
		"script chk_haproxy fails on lb1": "script|  chk_haproxy|  fails on lb1",
		"exactly sixteen. and more":       "exactly sixteen.|  and more|",
		"in /etc/raftvip/raftvip.conf":    "in /etc/raftvip/|  raftvip.conf|",
	} {
		s := screen{frame: frame{text: line}, width: 16, height: 5}
		if got := strings.Join(s.rows()[1:4], "|"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
