package check

import (
	"strings"
)

// maxLine is the greatest length in bytes of a line of output in a reason.
const maxLine = 120

// lastLine returns the last line of s, shortened to maxLine bytes.
func lastLine(s string) string {
	s = strings.TrimSpace(s[strings.LastIndexByte(s, '\n')+1:])
	if len(s) <= maxLine {
		return s
	}
	return strings.ToValidUTF8(s[:maxLine], "") + "..."
}
