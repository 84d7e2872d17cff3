// Command site builds the documentation as static HTML that loads nothing from elsewhere. It
// fails on a broken link. Run it in the root of the repository, as "make site" does:
//
//	go run ./internal/lab/cmd/site bin/raftvip bin/site
package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/lab/logpage"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: site RAFTVIP DIR")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(program, dir string) error {
	commands, err := exec.Command(program, "manual").Output()
	if err != nil {
		return fmt.Errorf("%s manual: %w", program, err)
	}
	manual, err := os.ReadFile("docs/configuration.md")
	if err != nil {
		return err
	}
	files, err := build(os.DirFS("."), map[string]string{
		"docs/all-commands.md": "# All commands and options\n\n" + string(commands),
		"docs/all-keywords.md": keywordPage(config.Reference(), string(manual)),
		logMessages:            logpage.Markdown(),
	})
	if err != nil {
		return err
	}
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}
