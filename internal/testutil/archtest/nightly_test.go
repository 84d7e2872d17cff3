package archtest

import (
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const repository = "../../.."

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = repository
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v", name, args, err)
	}
	return string(out)
}

func shipped(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestEachNightlyTestBelongsToAPart: the nightly run selects its tests by name, so another name would never run.
func TestEachNightlyTestBelongsToAPart(t *testing.T) {
	listed := output(t, ".ci/nightly", "-list") + output(t, ".ci/nightly", "-quick", "-list")
	listed = strings.ReplaceAll(listed, `"$(cat .ci/long-guides)"`, strings.TrimSpace(shipped(t, ".ci/long-guides")))
	commands := slices.Collect(strings.Lines(listed + output(t, "make", "--dry-run", "recipes")))
	runFlag, testName := regexp.MustCompile(`-tags nightly .*-run +'?([^'\s]+)`), regexp.MustCompile(`(?m)^func (Test\w+)\(t `)
	for file := range strings.FieldsSeq(output(t, "grep", "-rlE", "--include=*_test.go", "^//go:build nightly", "cluster", "cmd", "internal", "vip", "vrrpcompat")) {
		for _, test := range testName.FindAllStringSubmatch(shipped(t, file), -1) {
			selects := func(command string) bool {
				pattern := runFlag.FindStringSubmatch(command)
				return pattern != nil && slices.Contains(strings.Fields(command), "./"+path.Dir(file)) && regexp.MustCompile(pattern[1]).MatchString(test[1])
			}
			if !slices.ContainsFunc(commands, selects) {
				t.Errorf("%s: no part of .ci/nightly runs %s", file, test[1])
			}
		}
	}
}
