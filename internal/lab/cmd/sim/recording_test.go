package main

import (
	"strings"
	"testing"
)

func TestComparisonNamesTheFirstDifference(t *testing.T) {
	const first, second = "recorded 1 sequence one LAN: n1 is killed\n", "recorded 2 n2 answers\n"
	dir := t.TempDir()
	saved, rest := takeRecording([]byte(first + "a finding\n" + second))
	if err := saved.save(dir, "batch"); err != nil || string(rest) != "a finding\n" {
		t.Fatalf("%v; the other lines are %q", err, rest)
	}
	if err := saved.compare(dir, "batch"); err != nil {
		t.Errorf("the same run: %v", err)
	}
	for name, tt := range map[string]struct{ file, out, want string }{
		"a later owner":  {"batch", first + "recorded 3 n2 answers\n", `batch:2 differs, in "one LAN: n1 is killed"`},
		"a missing line": {"batch", first, "now:      the end"},
		"a further line": {"batch", first + second + second, "recorded: the end"},
		"another range":  {"other", first + second, "hint: give -compare the same"},
	} {
		now, _ := takeRecording([]byte(tt.out))
		if err := now.compare(dir, tt.file); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", name, err, tt.want)
		}
	}
	if err := (recording{}).save(dir, "empty"); err == nil {
		t.Error("an empty recording is saved")
	}
}
