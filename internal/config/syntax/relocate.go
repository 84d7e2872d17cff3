package syntax

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"
)

// beforePattern matches an include up to the first character of its pattern.
var beforePattern = regexp.MustCompile(`(?:^|[\s{])include[rmwba]?[ \t]*["\s]\s*"?`)

var ownDirectory = regexp.MustCompile(`\$(?:\{_PWD\}|_PWD\b)`)

// Relocate returns the content of one of the tree's files for a copy of all of them below root, each
// at its old path. It changes the absolute includes, and lets ${_PWD} name the old directory, where the scripts are.
// An include that comes out of a definition is not
// found, so the caller must check which files the copy reads.
func (t *Tree) Relocate(name string, content []byte, root string) []byte {
	content = ownDirectory.ReplaceAllLiteral(content, []byte(filepath.Dir(name)))
	lines := bytes.SplitAfter(content, []byte("\n"))
	for i, line := range lines {
		if !slices.Contains(t.absoluteIncludes, Pos{File: name, Line: i + 1}) {
			continue
		}
		if at := beforePattern.FindIndex(line); at != nil {
			lines[i] = slices.Concat(line[:at[1]], []byte(root), line[at[1]:])
		}
	}
	return bytes.Join(lines, nil)
}
