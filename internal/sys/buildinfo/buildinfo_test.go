package buildinfo

import (
	"os"
	"strings"
	"testing"
)

func TestDocsNameThisRelease(t *testing.T) {
	number, _, _ := strings.Cut(Version, "-")
	for page, want := range map[string]string{"CHANGELOG.md": "\n## " + number + " ", "docs/upgrading.md": "\n| " + number + " |"} {
		text, err := os.ReadFile("../../../" + page)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q", page, want)
		}
	}
}
