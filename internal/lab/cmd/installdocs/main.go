// Command installdocs copies the manual to share/doc and adjusts its links to the installed layout.
//
//	installdocs DIR raftvip          the whole manual, to DIR/raftvip
//	installdocs DIR PACKAGE PAGE...  some pages, to DIR/PACKAGE
//
// It runs in the root of the repository. Links to files outside the manual lead to the repository
// on the web.
package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/raftvip/raftvip/internal/lab/logpage"
)

const sourceURL = "https://github.com/raftvip/raftvip/tree/main/"

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: installdocs DIR PACKAGE [PAGE]...")
		os.Exit(2)
	}
	if err := install(os.DirFS("."), os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// manual maps each file of the manual to its path below share/doc. The top-level pages and the
// content of docs/ share one directory, because the programs refer to pages by their bare names.
func manual(repository fs.FS) (map[string]string, error) {
	files := map[string]string{"README.md": "raftvip/README.md", "CHANGELOG.md": "raftvip/CHANGELOG.md", logpage.Source: "raftvip/log-messages.md"}
	err := fs.WalkDir(repository, "docs", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files[name] = "raftvip" + strings.TrimPrefix(name, "docs")
		}
		return err
	})
	return files, err
}

func install(repository fs.FS, dir, pkg string, pages []string) error {
	all, err := manual(repository)
	if err != nil {
		return err
	}
	files := all
	if len(pages) > 0 {
		files = map[string]string{}
		for _, name := range pages {
			files[name] = path.Join(pkg, path.Base(name))
		}
	}
	for name, installed := range files {
		content, err := fs.ReadFile(repository, name)
		if err != nil {
			return err
		}
		if name == logpage.Source {
			content = []byte(logpage.Markdown())
		} else if path.Ext(name) == ".md" {
			content = []byte(relink(string(content), name, installed, all))
		}
		target := filepath.Join(dir, installed)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, content, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// relativeLink matches the target of an inline Markdown link that has a path and no scheme.
var relativeLink = regexp.MustCompile(`\]\(([\w./-]+)([#)])`)

// relink rewrites the links of a page that moves from name to installed.
func relink(page, name, installed string, manual map[string]string) string {
	up := strings.Repeat("../", strings.Count(installed, "/"))
	return relativeLink.ReplaceAllStringFunc(page, func(link string) string {
		m := relativeLink.FindStringSubmatch(link)
		source := path.Join(path.Dir(name), m[1])
		target, ok := manual[source]
		if !ok {
			return "](" + sourceURL + source + m[2]
		}
		if below, ok := strings.CutPrefix(target, path.Dir(installed)+"/"); ok {
			return "](" + below + m[2]
		}
		return "](" + up + target + m[2]
	})
}
