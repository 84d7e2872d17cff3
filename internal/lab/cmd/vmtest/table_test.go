package main

import (
	"strings"
	"testing"
)

const console = `vmtest: begin guard 6.1.0
=== RUN   TestA
=== RUN   TestA/tcx
    a_test.go:1: the kernel lacks tcx
=== RUN   TestA/nft
    a_test.go:2: took 1ms
--- PASS: TestA (0.00s)
    --- SKIP: TestA/tcx (0.00s)
    --- PASS: TestA/nft (0.00s)
PASS
vmtest: end guard 0
`

func TestGuestOutputIsComparedWithRecordedResults(t *testing.T) {
	expected := result{Passed: []string{"TestA", "TestA/nft"}, Skipped: map[string]string{"TestA/tcx": "the kernel lacks tcx"}}
	for _, tt := range []struct{ name, old, new, says string }{
		{"as expected", "", "", ""},
		{"a new test", "\nPASS\n", "\n--- PASS: TestB (0.00s)\n", ""},
		{"a failure", "PASS: TestA/nft", "FAIL: TestA/nft", "failed: TestA/nft"},
		{"a failure's messages", "SKIP: TestA/tcx", "FAIL: TestA/tcx", "the kernel lacks tcx"},
		{"a new skip", "PASS: TestA/nft", "SKIP: TestA/nft", "TestA/nft is skipped"},
		{"another reason", "lacks tcx", "lacks root", "TestA/tcx is skipped"},
		{"a feature has come", "SKIP", "PASS", "TestA/tcx passes"},
		{"a test has gone", "--- PASS: TestA/nft", "", "has not run"},
		{"a panic", "guard 0", "guard 2", "crashed in TestA/nft"},
		{"a lock-up", "vmtest: end", "", "stopped in TestA/nft"},
		{"no boot", "vmtest: begin", "", "stopped before"},
		{"no match", "--- ", "", "no test"},
	} {
		got, err := parse(strings.ReplaceAll(console, tt.old, tt.new), "guard")
		if err == nil {
			err = got.differs(expected, true)
		}
		if (err == nil) != (tt.says == "") || err != nil && !strings.Contains(err.Error(), tt.says) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.says)
		}
	}
}

func TestDocsMatchTheRecordedResults(t *testing.T) {
	if is, want, err := page("../../../.."); err != nil || is != want {
		t.Errorf("%s is not as make kernels ARGS=-update writes it (%v)", pagePath, err)
	}
}
