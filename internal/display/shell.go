package display

import "strings"

// ShellQuote puts a text in single quotes, so that a shell reads it as one word and expands nothing.
func ShellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
