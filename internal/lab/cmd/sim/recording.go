package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A recording has the sequences of one batch with their owners and frames. Each line starts with its virtual time.
type recording []string

// takeRecording returns the lines "recorded ..." of a batch, and its other lines.
func takeRecording(out []byte) (r recording, rest []byte) {
	for line := range strings.Lines(string(out)) {
		if entry, ok := strings.CutPrefix(line, "recorded "); ok {
			r = append(r, entry)
		} else {
			rest = append(rest, line...)
		}
	}
	return r, rest
}

func (r recording) save(dir, name string) error {
	if len(r) == 0 {
		return errors.New("the simulation has recorded nothing")
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, name), []byte(strings.Join(r, "")), 0o644)
}

// compare returns the first difference from a saved recording.
func (r recording) compare(dir, name string) error {
	path := filepath.Join(dir, name)
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the recording: %w\nhint: give -compare the same -from, -to and -every as -record", err)
	}
	saved, sequence := recording(slices.Collect(strings.Lines(string(text)))), ""
	for i := range max(len(r), len(saved)) {
		if r.line(i) != saved.line(i) {
			return fmt.Errorf("%s:%d differs, in %q\n\trecorded: %s\n\tnow:      %s", path, i+1, sequence, saved.line(i), r.line(i))
		}
		if _, words, ok := strings.Cut(r.line(i), " sequence "); ok {
			sequence = words
		}
	}
	return nil
}

func (r recording) line(i int) string {
	if i >= len(r) {
		return "the end"
	}
	return strings.TrimSuffix(r[i], "\n")
}
