package cli

import (
	"fmt"
	"strings"
	"testing"
)

// TestAbortReport: it is short, however many goroutines there are, and has the owner's loop.
func TestAbortReport(t *testing.T) {
	var profile strings.Builder
	profile.WriteString("goroutine profile: total 900\n")
	for i := range 300 {
		fmt.Fprintf(&profile, "3 @ 0x%x\n%s\n", i, strings.Repeat("#\t0x1\tnet/http.(*conn).serve+0x1\tserver.go:1\n", 40))
	}
	profile.WriteString("1 @ 0xfff\n#\t0x2\tgithub.com/raftvip/raftvip/internal/owner.(*Owner).turn+0x1\towner.go:1\n")
	report := abortReport(profile.String())
	if n := strings.Count(report, "\n"); n > abortLines+1 {
		t.Errorf("%d lines", n)
	}
	if i := strings.Index(report, "(*Owner).turn"); i < 0 || strings.Contains(report[:i], "net/http") {
		t.Errorf("the loop does not come first:\n%s", report)
	}
}
