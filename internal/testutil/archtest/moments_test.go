package archtest

import (
	"path/filepath"
	"slices"
	"testing"
)

// TestTimestampsNameTheirZone: nodes may be in different zones, and what one says stands on the
// screen of another.
func TestTimestampsNameTheirZone(t *testing.T) {
	for _, p := range list(t) {
		files, err := filepath.Glob(filepath.Join("..", "..", "..", filepath.FromSlash(p.path), "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for _, name := range selected(t, file, "time") {
				if slices.Contains([]string{"DateTime", "Kitchen", "Stamp", "StampMilli"}, name) && p.path != "internal/display" {
					t.Errorf("%s writes a moment without its zone (time.%s): use internal/display", file, name)
				}
			}
		}
	}
}
