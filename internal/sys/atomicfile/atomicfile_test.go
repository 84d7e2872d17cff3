package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestWriteReplacesALink(t *testing.T) {
	dir := t.TempDir()
	target, path := testutil.WriteFile(t, filepath.Join(dir, "target"), "kept", 0o600), filepath.Join(dir, "link")
	testutil.Must(t, os.Symlink(target, path))
	testutil.Must(t, Write(path, []byte("new"), 0o640))
	for file, want := range map[string]string{target: "kept", path: "new"} {
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Errorf("%s has %q, %v; want %q", file, got, err, want)
		}
	}
	if info, err := os.Lstat(path); err != nil || info.Mode() != 0o640 {
		t.Errorf("%v, %v", info, err)
	}
}

func TestFailedWriteLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "directory")
	testutil.Must(t, os.Mkdir(path, 0o700))
	if err := Write(path, nil, 0o600); err == nil {
		t.Error("a directory was replaced")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("%v, %v", entries, err)
	}
}

func TestWritePrivatelyReusesTheLeftoverOfACrash(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	testutil.WriteFile(t, path+".new", "a longer leftover", 0o600)
	testutil.Must(t, WritePrivately(path, []byte("new")))
	if got, err := os.ReadFile(path); err != nil || string(got) != "new" {
		t.Errorf("the file has %q, %v; want new", got, err)
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
		t.Errorf("the directory has %v, %v; want only the file", entries, err)
	}
}
