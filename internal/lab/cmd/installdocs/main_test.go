package main

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

func TestLinksAreRewrittenForInstallation(t *testing.T) {
	manual := map[string]string{"README.md": "raftvip/README.md", "docs/a.md": "raftvip/a.md"}
	for _, c := range []struct{ name, installed, link, want string }{
		{"README.md", "raftvip/README.md", "docs/a.md#part", "a.md#part"},
		{"docs/a.md", "raftvip/a.md", "../README.md", "README.md"},
		{"docs/a.md", "raftvip/a.md", "../deploy/ansible", sourceURL + "deploy/ansible"},
		{"docs/a.md", "raftvip/a.md", "#part", "#part"},
		{"docs/a.md", "raftvip/a.md", "https://example.org/a.md", "https://example.org/a.md"},
		{"docs/cloud/bgp.md", "raftvip-bgp/bgp.md", "../a.md", "../raftvip/a.md"},
	} {
		if got := relink("[x]("+c.link+")", c.name, c.installed, manual); got != "[x]("+c.want+")" {
			t.Errorf("%s in %s: got %s, want %s", c.link, c.name, got, c.want)
		}
	}
}

// TestInstalledLinksResolve installs the real manual and a driver's page, and follows every local link.
func TestInstalledLinksResolve(t *testing.T) {
	repository, dir := os.DirFS("../../../.."), t.TempDir()
	for pkg, pages := range map[string][]string{"raftvip": nil, "raftvip-bgp": {"docs/cloud/bgp.md"}} {
		if err := install(repository, dir, pkg, pages); err != nil {
			t.Fatal(err)
		}
	}
	installed, followed := os.DirFS(dir), 0
	link := regexp.MustCompile(`(?m)(?:\]\(|^\[[^]]+\]: |<img src=")([^)#"\s]+)`)
	err := fs.WalkDir(installed, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" {
			return err
		}
		page, err := fs.ReadFile(installed, name)
		for _, m := range link.FindAllStringSubmatch(string(page), -1) {
			files, target := installed, path.Join(path.Dir(name), m[1])
			if source, ok := strings.CutPrefix(m[1], sourceURL); ok {
				files, target = repository, source
			} else if strings.Contains(m[1], ":") {
				continue
			}
			followed++
			if _, err := fs.Stat(files, target); err != nil {
				t.Errorf("%s: broken link %s", name, m[1])
			}
		}
		return err
	})
	if err != nil || followed == 0 {
		t.Fatalf("followed %d links: %v", followed, err)
	}
	const row = "| RV0012 | info | `cluster bootstrapped` |"
	if page, err := fs.ReadFile(installed, "raftvip/log-messages.md"); !strings.Contains(string(page), row) {
		t.Errorf("the installed log-messages.md lacks %q (%v)", row, err)
	}
}
