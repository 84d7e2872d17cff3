package buildinfo

import (
	"os"
	"strings"
	"testing"
)

func TestChangelogNamesThisRelease(t *testing.T) {
	number, _, _ := strings.Cut(Version, "-")
	text, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	if want := "\n## " + number + " "; !strings.Contains(string(text), want) {
		t.Errorf("CHANGELOG.md lacks %q", want)
	}
}
