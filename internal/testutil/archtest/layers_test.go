package archtest

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestProductHasNoTestCode: only tests and the lab import test helpers, and only the lab imports
// the lab.
func TestProductHasNoTestCode(t *testing.T) {
	helpers := []string{"internal/lab", "internal/testutil", "cmd/raftvip-cloud/internal/cloud/cloudtest", "vip/viptest"}
	for _, p := range list(t) {
		if bad := using(p.uses, "internal/testutil"); len(bad) > 0 && !among(p.path, helpers) {
			t.Errorf("%s imports %s outside its tests", p.path, strings.Join(bad, ", "))
		}
		if bad := using(slices.Concat(p.uses, p.tests), "internal/lab"); len(bad) > 0 && !within(p.path, "internal/lab") {
			t.Errorf("%s imports %s: the lab uses the product, not the reverse", p.path, strings.Join(bad, ", "))
		}
	}
}

// layers are the rows of "Import direction" in ARCHITECTURE.md, by folder. The lowest row is 1.
type layers map[string]int

func readLayers(t *testing.T) layers {
	t.Helper()
	block := regexp.MustCompile("(?s)## Import direction.*?```text\n(.*?)\n```").FindStringSubmatch(shipped(t, "ARCHITECTURE.md"))
	if block == nil {
		t.Fatal(`ARCHITECTURE.md has no block below "Import direction"`)
	}
	rows, all := strings.Split(block[1], "\n"), make(layers)
	for i, row := range rows {
		for folder := range strings.SplitSeq(row[strings.Index(row, "  "):], ",") {
			all[strings.TrimSpace(folder)] = len(rows) - i
		}
	}
	return all
}

// of returns the layer of the nearest listed folder around a package, or 0.
func (l layers) of(pkg string) int {
	for folder := strings.TrimPrefix(pkg, "internal/"); folder != "."; folder = path.Dir(folder) {
		if layer, listed := l[folder]; listed {
			return layer
		}
	}
	return 0
}

// TestNoPackageImportsFromAHigherLayer: a reader of one layer need not know those above it, and a program
// that imports a public package gets none of the daemon's configuration, API or wiring with it.
func TestNoPackageImportsFromAHigherLayer(t *testing.T) {
	layers, all := readLayers(t), list(t)
	for _, p := range all {
		if among(p.path, []string{"internal/lab", "internal/testutil", "deploy"}) {
			continue
		}
		if layers.of(p.path) == 0 {
			t.Errorf("%s is in no layer of ARCHITECTURE.md", p.path)
			continue
		}
		for _, imported := range slices.Compact(slices.Sorted(slices.Values(p.uses))) {
			if imported, own := strings.CutPrefix(imported, module); own && layers.of(imported) > layers.of(p.path) {
				t.Errorf("%s imports %s, which is in a higher layer; see ARCHITECTURE.md", p.path, imported)
			}
		}
	}
	for folder := range layers {
		if !slices.ContainsFunc(all, func(p pkg) bool { return within(strings.TrimPrefix(p.path, "internal/"), folder) }) {
			t.Errorf("ARCHITECTURE.md lists %s, which does not exist", folder)
		}
	}
}
