package archtest

import (
	"slices"
	"strings"
	"testing"
)

// TestProductHasNoTestCode: only tests and the lab import test helpers, and only the lab imports
// the lab.
func TestProductHasNoTestCode(t *testing.T) {
	helpers := []string{"internal/lab", "internal/testutil", "cmd/raftvip-cloud/internal/cloud/cloudtest", "vip/viptest", "internal/testutil/guardtest"}
	for _, p := range list(t) {
		if bad := using(p.uses, "internal/testutil"); len(bad) > 0 && !among(p.path, helpers) {
			t.Errorf("%s imports %s outside its tests", p.path, strings.Join(bad, ", "))
		}
		if bad := using(slices.Concat(p.uses, p.tests), "internal/lab"); len(bad) > 0 && !within(p.path, "internal/lab") {
			t.Errorf("%s imports %s: the lab uses the product, not the reverse", p.path, strings.Join(bad, ", "))
		}
	}
}

// TestPublicPackagesImportNoDaemonCode: a program that imports a public package gets none of the daemon's
// configuration, API or wiring with it.
func TestPublicPackagesImportNoDaemonCode(t *testing.T) {
	low := []string{
		"cluster", "vip", "vrrpcompat",
		"internal/transport/pki", "internal/machine", "internal/iproute", "internal/vipaddr", "internal/policy", "internal/pair", "internal/announce/message",
		"internal/display", "internal/wait", "internal/sys",
	}
	for _, p := range list(t) {
		if !among(p.path, low) {
			continue
		}
		for _, path := range using(p.uses, "internal") {
			if !among(strings.TrimPrefix(path, module), low) {
				t.Errorf("%s imports %s, which is in a higher layer; see ARCHITECTURE.md", p.path, path)
			}
		}
	}
}

// TestInternalHasFewTopLevelFolders: a reader must be able to take in the list of folders at once.
func TestInternalHasFewTopLevelFolders(t *testing.T) {
	folders := make(map[string]bool)
	for _, p := range list(t) {
		if rest, ok := strings.CutPrefix(p.path, "internal/"); ok {
			first, _, _ := strings.Cut(rest, "/")
			folders[first] = true
		}
	}
	if len(folders) > 30 {
		t.Errorf("internal/ has %d folders, more than 30: put a new package below the one that it serves", len(folders))
	}
}
