package service

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
)

// This file finds the changes to HAProxy's maps and ACLs that a reload would undo.

// maxPatternFile limits the work of a comparison, for HAProxy and for the daemon.
const maxPatternFile = 4 << 20

// patternFile matches the ID and the file in a row of "show map" or "show acl". An ACL in the main file has none.
var patternFile = regexp.MustCompile(`(?m)^(\d+) \(([^)].*?)\) `)

// patternsUnchanged returns an error unless each map and ACL has the entries of its file. ask is the runtime API.
func patternsUnchanged(ask func(command string) (string, error)) error {
	for _, show := range []string{"show map", "show acl"} {
		list, err := ask(show)
		if err != nil {
			return fmt.Errorf("its maps and ACLs are unknown: %w", err)
		}
		for _, row := range patternFile.FindAllStringSubmatch(list, -1) {
			id, path := row[1], row[2]
			if info, err := os.Stat(path); err == nil && info.Size() > maxPatternFile {
				return fmt.Errorf("%s is too large to look for changes", path)
			}
			written, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) { // a virtual map has no file, and starts empty
				return err
			}
			inUse, err := ask(show + " #" + id)
			if err != nil {
				return fmt.Errorf("the entries of %s are unknown: %w", path, err)
			}
			// HAProxy prints an address before each entry.
			if !slices.Equal(entriesIn(string(written), 0), entriesIn(inUse, 1)) {
				return fmt.Errorf("a reload would change the entries of %s", path)
			}
		}
	}
	return nil
}

// entriesIn returns the lines of a list, sorted, and each without its first skip words.
func entriesIn(list string, skip int) (entries []string) {
	for line := range strings.Lines(list) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(line, "#") {
			entries = append(entries, strings.Join(words[skip:], " "))
		}
	}
	slices.Sort(entries)
	return entries
}
