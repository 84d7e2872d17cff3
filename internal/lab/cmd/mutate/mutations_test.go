package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/lab/overlay"
)

func TestMutationsApply(t *testing.T) {
	t.Chdir("../../../..")
	for _, m := range mutations {
		if _, err := overlay.Write(t.TempDir(), overlay.Patch{File: m.file, Old: m.old, New: m.new}); err != nil {
			t.Errorf("%s: %v", m.checker, err)
		}
	}
}

// TestCheckersExist: a checker whose test was renamed would run nothing, and pass.
func TestCheckersExist(t *testing.T) {
	var source strings.Builder
	err := filepath.WalkDir("../../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		source.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		if name := regexp.MustCompile(`-run \^(\w+)\$`).FindStringSubmatch(m.command); name != nil && !strings.Contains(source.String(), "func "+name[1]+"(") {
			t.Errorf("%s: there is no test %s", m.checker, name[1])
		}
	}
}
