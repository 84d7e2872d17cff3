package cli

import (
	"strings"
	"testing"
)

func TestWrapValueKeepsWordsWhole(t *testing.T) {
	const next = "\n          "
	long, fits := strings.Repeat("x", 75), strings.Repeat("é", 68)
	for in, want := range map[string]string{
		fits + "  a":           fits + " a",
		fits + " --allow-move": fits + next + "--allow-move",
		"a " + long + " b":     "a" + next + long + next + "b",
		long:                   long,
	} {
		if got := wrapValue(in); got != want {
			t.Errorf("wrapValue(%q) = %q, want %q", in, got, want)
		}
	}
}
