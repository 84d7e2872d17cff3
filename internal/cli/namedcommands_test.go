package cli

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// advice matches "raftvip" and what may be its arguments, up to the next punctuation.
var advice = regexp.MustCompile(`\braftvip((?: [-\w%./\[\]]+)+)`)

// TestMessagesNameRealCommands checks the subcommands and flags that a hint, warning or help text names.
func TestMessagesNameRealCommands(t *testing.T) {
	root, files, commands := rootCommand(), token.NewFileSet(), 0
	check := func(at token.Position, text string) {
		for _, m := range advice.FindAllStringSubmatch(text, -1) {
			line, _, _ := strings.Cut(m[1], " raftvip ")
			line, _, _ = strings.Cut(line, ". ")
			words := strings.Fields(strings.TrimSuffix(line, "."))
			cmd, rest, _ := root.Find(words)
			if cmd == root {
				continue // a sentence about the program
			}
			commands++
			cmd.InitDefaultHelpFlag()
			for _, w := range words {
				if name, ok := strings.CutPrefix(w, "--"); ok && name != "" && !strings.Contains(name, "%") && cmd.Flag(name) == nil {
					t.Errorf("%s: %s has no flag %s", at, cmd.CommandPath(), w)
				}
			}
			if cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
				t.Errorf("%s: %q has an unknown subcommand", at, m[0])
			}
		}
	}
	for _, dir := range []string{"../../cluster", "../../cmd", "../../vip", ".."} {
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			if path == "../lab" || path == "../testutil" {
				return fs.SkipDir
			}
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return err
			}
			for node := range ast.Preorder(file) {
				if literal, ok := node.(*ast.BasicLit); ok {
					check(files.Position(literal.Pos()), literal.Value)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if t.Logf("%d commands", commands); commands == 0 {
		t.Error("no message names a command")
	}
}
