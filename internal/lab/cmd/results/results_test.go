package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func pageWith(rows ...string) string {
	return "# Title\n\n" + header + "\n| --- |\n" + strings.Join(rows, "\n") + "\n\nText.\n"
}

func TestRunIsRecordedWithItsCommit(t *testing.T) {
	const suite = "| [`soak`](soak.md) | leaks | "
	for _, tt := range []struct {
		before   string
		changed  bool
		run      outcome
		want     string
		releases bool
	}{
		{"| | not run | |", false, passed, "| 2 | passed | `bb` |", true},
		{"| 9 | passed | `aa` |", false, failed, "| 9 | failed | `bb` |", false},
		{"| 9 | failed | `aa` |", false, passed, "| 2 | failed, then passed | `bb` |", true},
		{"| 9 | failed, then passed | `aa` |", false, passed, "| 2 | failed, then passed | `bb` |", true},
		{"| 9 | failed | `aa` |", true, passed, "| 2 | passed | `bb` |", true},
		{"| 9 | passed | `aa` |", true, notRun, "| 9 | passed | `aa`, **outdated** |", false},
		{"| 9 | passed | `aa`, **outdated** |", false, notRun, "| 9 | passed | `aa` |", true},
		{"| | not run | |", false, notRun, "| | not run | |", false},
	} {
		const vuln = "| `vuln` | flaws | | | not run | |"
		table, err := parse(pageWith(suite+tt.before, vuln))
		testutil.Must(t, err)
		testutil.Must(t, table.mark(func(string, string) (bool, error) { return tt.changed, nil }))
		if tt.run != notRun {
			testutil.Must(t, table.record("soak", tt.run, 61*time.Second, "bb"))
		}
		if got, refusal := table.String(), table.refuseRelease(); got != pageWith(suite+tt.want, vuln) || (refusal == nil) != tt.releases {
			t.Errorf("%+v: the release gets %v, and the page is\n%s", tt, refusal, got)
		}
	}
}

func TestResultWithoutACommitIsRefused(t *testing.T) {
	if _, err := parse(pageWith("| `soak` | leaks | | 9 | passed | |")); err == nil || !strings.HasPrefix(err.Error(), "5: ") {
		t.Errorf("got %v, want an error at line 5", err)
	}
}

func TestOnlyTheCodeOfASuiteOutdatesIt(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		testutil.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	}
	files := map[string]string{
		"go.mod":                              "module m\n\ngo 1.26\n",
		"cmd/raftvip/main.go":                 "package main\n\nimport (\n_ \"m/cluster/group\"\n_ \"m/internal/sys/buildinfo\"\n)\n",
		"cluster/group/group.go":              "package group\n",
		"cluster/group/group_test.go":         "package group\n",
		"cluster/group/more.go":               "package group\n",
		"internal/sys/buildinfo/buildinfo.go": "package buildinfo\n",
		"internal/lab/model/lease.pml":        "",
		"deploy/raftvip.service":              "",
		"deploy/README.md":                    "",
	}
	for name, text := range files {
		write(name, text)
	}
	commit := exec.Command("sh", "-c", "git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm first")
	commit.Dir = dir
	if out, err := commit.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for file, want := range map[string]string{
		"go.mod": "sim soak", "cluster/group/group.go": "sim soak", "cmd/raftvip/main.go": "soak", "deploy/raftvip.service": "soak",
		"internal/lab/model/lease.pml": "model", "cluster/group/group_test.go": "", "internal/sys/buildinfo/buildinfo.go": "", "deploy/README.md": "",
	} {
		write(file, files[file]+"// changed\n")
		r := newRepository(dir)
		got := slices.DeleteFunc([]string{"model", "sim", "soak"}, func(suite string) bool {
			changed, err := r.changedSince(suite, "HEAD")
			testutil.Must(t, err)
			return !changed
		})
		if strings.Join(got, " ") != want {
			t.Errorf("a change of %s outdates %q, want %q", file, got, want)
		}
		write(file, files[file])
	}
	testutil.Must(t, os.Remove(filepath.Join(dir, "cluster/group/more.go")))
	if changed, err := newRepository(dir).changedSince("sim", "HEAD"); !changed || err != nil {
		t.Errorf("a deleted file: got %v, %v; want a change", changed, err)
	}
}

func TestEachPartHasARow(t *testing.T) {
	const root = "../../../.."
	text, err := os.ReadFile(filepath.Join(root, page))
	testutil.Must(t, err)
	table, err := parse(string(text))
	testutil.Must(t, err)
	listed, err := newRepository(root).ask(".ci/nightly", "-release", "-list")
	testutil.Must(t, err)
	var parts, rows []string
	for _, line := range listed {
		name, _, _ := strings.Cut(line, ":")
		parts = append(parts, name)
	}
	for _, r := range table.rows {
		rows = append(rows, r.suite)
	}
	slices.Sort(parts)
	slices.Sort(rows)
	if !slices.Equal(parts, rows) {
		t.Errorf("the parts are\n%q, but the rows\n%q", parts, rows)
	}
	for suite := range narrower {
		if !slices.Contains(parts, suite) {
			t.Errorf("%s has a scope, but is no part", suite)
		}
	}
}
