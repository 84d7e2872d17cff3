package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var record = flag.Bool("record", false, "add the current interfaces to the lists in testdata/surface")

// root is the root of the repository.
const root = "../../.."

func listPath(name string) string { return filepath.Join("testdata", "surface", name+".txt") }

func read(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func lines(text []byte) []string {
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
}

// released returns the entries of a recorded list. With -record it first adds the entries that
// current returns.
func released(t *testing.T, name string, current func() []string) []string {
	t.Helper()
	list := lines(read(t, listPath(name)))
	if *record {
		list = append(list, current()...)
		slices.Sort(list)
		list = slices.Compact(list)
		if err := os.WriteFile(listPath(name), []byte(strings.Join(list, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if len(list) == 0 {
		t.Fatalf("%s is empty", listPath(name))
	}
	return list
}

// requireReleased fails for each entry of a recorded list that is not in current.
func requireReleased(t *testing.T, name string, current []string) {
	t.Helper()
	for _, entry := range released(t, name, func() []string { return current }) {
		if !slices.Contains(current, entry) {
			t.Errorf("released, but now missing or changed: %s", entry)
		}
	}
}

// TestReleasedMessageIDsAreKept requires every released ID to have a message. The logid package tests that its
// catalog matches the log calls in the source.
func TestReleasedMessageIDsAreKept(t *testing.T) {
	var ids []string
	for _, line := range lines(read(t, root+"/internal/monitor/logid/messages.txt")) {
		if id, text, _ := strings.Cut(line, " "); text != "" {
			ids = append(ids, id)
		}
	}
	requireReleased(t, "message-ids", ids)
}
