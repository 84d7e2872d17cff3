package cli

import "strings"

// wrapRow indents the continuation of a line, so that it does not look like a row of a table.
func wrapRow(line string, width int) []string { return wrap(line, width, min(width/8, 10), true) }

// wrapValue breaks the text after a label, so that the summary stays within 80 columns. A long URL stays whole.
func wrapValue(text string) string {
	const label, width = 10, 70
	return strings.Join(wrap(strings.Join(strings.Fields(text), " "), width, 0, false), "\n"+strings.Repeat(" ", label))
}

// wrap breaks a line at blanks, and a word that is longer than a row only if mustFit is set.
// charmbracelet/x/ansi would also break at each hyphen, and so in the flags and names that an operator copies.
func wrap(line string, width, indent int, mustFit bool) (rows []string) {
	rest := []rune(line)
	for len(rest) > width {
		end := width
		for end > indent && rest[end] != ' ' {
			end--
		}
		if end == indent {
			end = width
			for !mustFit && end < len(rest) && rest[end] != ' ' {
				end++
			}
		}
		if end == len(rest) {
			break
		}
		rows = append(rows, strings.TrimRight(string(rest[:end]), " "))
		rest = []rune(strings.Repeat(" ", indent) + strings.TrimLeft(string(rest[end:]), " "))
	}
	return append(rows, string(rest))
}
