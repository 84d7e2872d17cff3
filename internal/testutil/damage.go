package testutil

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Cuts give the lengths at which a test cuts a file of some size. Some are on the boundaries of bbolt's pages.
var Cuts = []func(size int) int{
	func(int) int { return 0 },
	func(size int) int { return min(size, 1) },
	func(size int) int { return min(size/3, 2*page) },
	func(size int) int { return min(size/2, 4*page+100) },
	func(size int) int { return size / 2 },
	func(size int) int { return max(size-2, 0) }, // the last byte may be only a newline
}

const page = 4096

// FilesIn returns the content of each file below a directory that is not empty, by its relative path.
func FilesIn(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	Must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		if len(content) > 0 {
			all[name] = string(content)
		}
		return err
	}))
	return all
}
