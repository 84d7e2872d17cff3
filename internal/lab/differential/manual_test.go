package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestRowsAreThoseOfTheManual(t *testing.T) {
	safety := page(t, "docs/safety.md")
	for _, r := range manual {
		if want := fmt.Sprintf("| %s | %s | %[2]s |", r.fault, r.result); !strings.Contains(safety, want) {
			t.Errorf("docs/safety.md has no row %s", want)
		}
		for _, words := range r.events {
			parse(t, "one LAN: "+strings.NewReplacer("OWNER", "n1", "STANDBY", "n2").Replace(words))
		}
	}
}

func TestEachExceptionIsDocumented(t *testing.T) {
	text := page(t, "internal/lab/README.md")
	for e := noException + 1; e < exceptionCount; e++ {
		if !strings.Contains(text, fmt.Sprintf("| `%v` |", e)) {
			t.Errorf("internal/lab/README.md has no row for %q", e)
		}
	}
}
