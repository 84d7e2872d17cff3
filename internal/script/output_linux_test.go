package script

import (
	"strings"
	"testing"
)

func TestOutputIsMadePrintable(t *testing.T) {
	for in, want := range map[string]string{
		" a\tb\r\n":            "a b",
		"\x1b[31mred\x00":      "[31mred",
		"half \xc3":            "half ?",
		"one\ntwo\n":           "one\ntwo",
		strings.Repeat("x", 9): "xxxxxxxxx",
	} {
		if got := printable([]byte(in)); got != want {
			t.Errorf("printable(%q) = %q, want %q", in, got, want)
		}
	}
}
