package script

import (
	"regexp"
	"strings"
)

// outputAfter matches the Text of a failed run, with the colon that introduces the output. It must also match the
// sentences that earlier releases have stored in the history.
var outputAfter = regexp.MustCompile(`((?:failed \(exited with status \d+\)|failed due to signal \d+ \([^)]*\)|timed out after [\w.µ]+|` +
	`was ended: [^:]*|ended without an answer)(?: on the owner \S+)?): `)

// WithoutOutput cuts a sentence off where it begins to quote a command's output. Nothing marks the end of that output.
func WithoutOutput(sentence string) string {
	if !strings.Contains(sentence, ": ") {
		return sentence
	}
	if at := outputAfter.FindStringSubmatchIndex(sentence); at != nil {
		return sentence[:at[3]]
	}
	return sentence
}
