// Package overlay makes the go command compile patched copies of source files, with its -overlay
// flag. The files themselves do not change.
package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// A Patch replaces each occurrence of Old in a file. With an empty Old, New is appended.
type Patch struct{ File, Old, New string }

// Write puts patched copies into dir, and returns the setting "GOFLAGS=…" under which go uses
// them. An overlay that GOFLAGS names already stays in force. It is an error if a patch does
// not apply.
func Write(dir string, patches ...Patch) (setting string, err error) {
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	var flags []string
	for flag := range strings.FieldsSeq(os.Getenv("GOFLAGS")) {
		path, ok := strings.CutPrefix(flag, "-overlay=")
		if !ok {
			flags = append(flags, flag)
		} else if text, err := os.ReadFile(path); err != nil {
			return "", err
		} else if err := json.Unmarshal(text, &overlay); err != nil {
			return "", fmt.Errorf("read %s: %w", path, err)
		}
	}
	for i, p := range patches {
		if err := p.apply(overlay.Replace, filepath.Join(dir, fmt.Sprint(i, "-", filepath.Base(p.File)))); err != nil {
			return "", fmt.Errorf("patch %s: %w", p.File, err)
		}
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "overlay.json")
	return "GOFLAGS=" + strings.Join(append(flags, "-overlay="+path), " "), os.WriteFile(path, text, 0o644)
}

// apply writes the patched file to a path, and notes that among the copies.
func (p Patch) apply(copies map[string]string, to string) error {
	original, err := filepath.Abs(p.File)
	if err != nil {
		return err
	}
	from, ok := copies[original]
	if !ok {
		from = original
	}
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	text := string(content)
	switch {
	case p.Old == "":
		text += p.New
	case strings.Contains(text, p.Old):
		text = strings.ReplaceAll(text, p.Old, p.New)
	default:
		return fmt.Errorf("it has no %q", p.Old)
	}
	copies[original] = to
	return os.WriteFile(to, []byte(text), 0o644)
}
