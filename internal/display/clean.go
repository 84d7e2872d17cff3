package display

import (
	"strings"
	"unicode"
)

// MaxLine is the longest result of Clean, in bytes. Other nodes refuse longer texts.
const MaxLine = 500

// Clean makes a text of this machine, such as an error, fit to be sent and shown: one
// printable line of limited length.
func Clean(s string) string { return Cut(Blank(s, ""), MaxLine) }

// Blank replaces each character that is not printable by a blank, except those in but.
func Blank(s, but string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) || strings.ContainsRune(but, r) {
			return r
		}
		return ' '
	}, s)
}

// Cut shortens s to at most n bytes, and leaves no part of a character.
func Cut(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return strings.ToValidUTF8(s[:n], "")
}
