package display

import (
	"strings"
	"unicode"
)

// MaxLine is the longest result of Clean, in bytes. Other nodes refuse longer texts.
const MaxLine = 500

// Clean makes a text of this machine, such as an error, fit to be sent and shown: one
// printable line of limited length.
func Clean(s string) string {
	s = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, s)
	if len(s) > MaxLine {
		s = strings.ToValidUTF8(s[:MaxLine], "")
	}
	return s
}
