package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

const root = "../../../.."

func names(parts []part) (all []string) {
	for _, p := range parts {
		all = append(all, p.name)
	}
	return all
}

func TestEachSuiteHasARow(t *testing.T) {
	page, err := os.ReadFile(root + "/internal/lab/README.md")
	testutil.Must(t, err)
	_, table, _ := strings.Cut(string(page), "\n## The long suites\n")
	table, _, _ = strings.Cut(table, "\n## ")
	var rows, suites []string
	for _, row := range regexp.MustCompile("(?m)^\\| \\[?`([a-z0-9-]+)`").FindAllStringSubmatch(table, -1) {
		rows = append(rows, row[1])
	}
	for _, p := range catalogue("1") {
		if !p.gateOnly {
			suites = append(suites, p.suite())
		}
		for _, path := range p.covers {
			if _, err := os.Stat(filepath.Join(root, path)); err != nil {
				t.Errorf("%s covers nothing: %v", p.name, err)
			}
		}
	}
	slices.Sort(rows)
	slices.Sort(suites)
	if suites = slices.Compact(suites); !slices.Equal(suites, rows) {
		t.Errorf("the suites are\n%q, but the rows\n%q", suites, rows)
	}
}

func TestChangeAddsOnlyThePartsThatAloneCoverIt(t *testing.T) {
	always := names(inGate(catalogue("1"), nil))
	for file, want := range map[string][]string{
		"internal/owner/step.go":                nil,
		"cmd/raftvip-bgp/main.go":               {"bgp/racks", "bgp/exabgp"},
		"cmd/raftvip-bgp/main_test.go":          nil,
		"deploy/ansible/README.md":              nil,
		"deploy/ansible/tasks/main.yml":         {"ansible"},
		"internal/network/cardsother/layout.go": nil,
	} {
		added := slices.DeleteFunc(names(inGate(catalogue("1"), []string{file})), func(name string) bool { return slices.Contains(always, name) })
		if !slices.Equal(added, want) {
			t.Errorf("%s adds %q, want %q", file, added, want)
		}
	}
}

func TestGateRepeatsOnlyWhatHasFailed(t *testing.T) {
	dir := t.TempDir()
	shell := func(script string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", `commit() { git add -A; git -c user.name=t -c user.email=t@example.com commit -qm t; }; `+script)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	shell("git init -q; echo bin >.gitignore; commit; mkdir deploy driver; git rev-parse HEAD >deploy/previous-release; touch driver/a.go; commit")
	var out strings.Builder
	g := gate{dir: dir, out: &out, parts: []part{
		{name: "a/once", command: "echo >>bin/runs; test $(wc -l <bin/runs) = 1", lane: realTime},
		{name: "a/flaky", command: "test -e bin/repaired", lane: virtualTime},
		{name: "driver", command: "true", covers: []string{"driver"}},
		{name: "other", command: "false", covers: []string{"other"}},
	}}
	wantError := func(text string, names ...string) {
		t.Helper()
		if err := g.run(t.Context(), names, false); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("the gate of %q returns %v, want %q", names, err, text)
		}
	}
	wantError("run: .ci/gate a/flaky")
	wantError("no suite or part", "other")
	shell("touch bin/repaired")
	out.Reset()
	testutil.Must(t, g.run(t.Context(), nil, false))
	if !regexp.MustCompile(`(?s)a/once +passed in \w+\n.*a/flaky +FAILED after \w+, then passed.*driver \(for a change\).*3 of 3 parts`).MatchString(out.String()) {
		t.Errorf("the report is:\n%s", &out)
	}
	shell("touch new")
	wantError("commit or remove")
	shell("commit")
	wantError("run: .ci/gate a/once driver", "a/flaky") // no result of the last commit counts
}
