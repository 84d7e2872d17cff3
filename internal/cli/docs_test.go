package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// inText is a command in a sentence, inBlock one on a line of its own.
var (
	inText  = regexp.MustCompile("`(raftvip [^`]+)`")
	inBlock = regexp.MustCompile(`^(?:    |\w+# |echo .* \| )?(raftvip .+)$`)
)

// commandsIn are the commands that a page names, by line.
func commandsIn(page string) map[int][]string {
	out := make(map[int][]string)
	block := false
	for i, line := range strings.Split(page, "\n") {
		if strings.HasPrefix(line, "```") {
			block = !block
			continue
		}
		if m := inBlock.FindStringSubmatch(line); m != nil && (block || strings.HasPrefix(line, "    ")) {
			out[i+1] = append(out[i+1], m[1])
		}
		for _, m := range inText.FindAllStringSubmatch(line, -1) {
			out[i+1] = append(out[i+1], m[1])
		}
	}
	return out
}

// TestDocumentedCommands: every command that a page names exists, with its flags, and takes
// as many arguments.
func TestDocumentedCommands(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, page := range append(pages, "../../README.md", "../../internal/lab/README.md", "../../internal/lab/cmd/bench/README.md", "../../docs/dev/embedding.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for line, commands := range commandsIn(string(text)) {
			for _, c := range commands {
				found++
				if err := parses(c); err != nil {
					t.Errorf("%s:%d: %s: %v", filepath.Base(page), line, c, err)
				}
			}
		}
	}
	if found < 100 {
		t.Errorf("only %d commands found", found)
	}
	for _, bad := range []string{"raftvip no-such", "raftvip status --no-such", "raftvip transfer a b", "raftvip vip"} {
		if parses(bad) == nil {
			t.Errorf("%s parses", bad)
		}
	}
}

// parses takes a command line apart as the program does, and runs nothing.
func parses(line string) error {
	for _, end := range []string{" #", " //", " |", ";", " &&", "  ", " >", "("} {
		line, _, _ = strings.Cut(line, end)
	}
	line = strings.NewReplacer("[", "", "]", "").Replace(strings.TrimSpace(line))
	args := strings.Fields(line)[1:]
	root := rootCommand()
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag() // cobra adds --help only when it executes a command
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	if cmd.HasSubCommands() && cmd != root {
		return usageError{cmd.RunE(cmd, cmd.Flags().Args())}
	}
	if cmd.Flags().NArg() == 0 {
		return nil // it is only spoken of
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}
