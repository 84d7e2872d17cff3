package archtest

import (
	"regexp"
	"strings"
	"testing"
)

// sudo covers only the first command of a line, and no redirection.
func TestCompoundHintsAskForARootShell(t *testing.T) {
	compound := regexp.MustCompile(`run: .*(; do | \| | && | >|sysctl\.Command|BindCommand|carryCommand)`)
	for line := range strings.Lines(output(t, "grep", "-rn", "--include=*.go", "--exclude=*_test.go", "--exclude-dir=lab", "run: ", "cmd", "internal")) {
		if compound.MatchString(line) && !strings.Contains(line, "in a root shell") {
			t.Errorf(`the hint must say "in a root shell": %s`, line)
		}
	}
}
