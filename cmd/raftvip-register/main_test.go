package main

import (
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/testutil"
)

// envDriver makes the test program act as raftvip-register, or with two arguments as its client.
const envDriver = "RAFTVIP_TEST_AS_DRIVER"

func TestMain(m *testing.M) {
	if os.Getenv(envDriver) != "" {
		if len(os.Args) == 3 {
			if err := createWithDefaults(os.Args[1], os.Args[2]); err != nil {
				log.Fatal(err)
			}
			return
		}
		main()
	}
	os.Setenv(envDriver, "1")
	os.Exit(m.Run())
}

func self(t testing.TB) string {
	path, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func fileClient(t *testing.T, dir string) *register.Client {
	return registertest.Start(t, "file://"+dir, register.Local{Driver: self(t)})
}

func TestRegisterOnAFileShare(t *testing.T) {
	dir := t.TempDir()
	registertest.Conformance(t, fileClient(t, dir), fileClient(t, dir), 20)
	for pattern, want := range map[string]int{"*": 1, "raftvip-cells/*.tmp": 0} {
		if got, err := filepath.Glob(filepath.Join(dir, pattern)); err != nil || len(got) != want {
			t.Errorf("%s matches %v, %v; want %d files", pattern, got, err, want)
		}
	}
}

func TestUnmountedShareIsRefused(t *testing.T) {
	registertest.WantError(t, fileClient(t, t.TempDir()+"/missing"), "mount the share")
}

func TestFileStaysInItsDirectory(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.Symlink(t.TempDir(), dir+"/raftvip-cells"))
	registertest.WantError(t, fileClient(t, dir), "escapes")
}

func TestTruncatedCellIsAnError(t *testing.T) {
	dir := t.TempDir()
	c := fileClient(t, dir)
	registertest.WantCreate(t, c, "a/b", "lb10", true)
	testutil.Must(t, os.Truncate(dir+"/raftvip-cells/a+b.cell", 3))
	if value, _, err := c.Read(t.Context(), "a/b"); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("Read = %q, %v; want an error", value, err)
	}
}

// sweeps checks that a driver keeps only its newest scratch cell, and every other cell.
func sweeps(t *testing.T, a, b *register.Client) {
	t.Helper()
	registertest.WantCreate(t, b, "scratch/b", "lb2", true)
	for _, cell := range []string{"scratch/1", "round/1", "scratch/2", "round/2"} {
		registertest.WantCreate(t, a, cell, "lb1", true)
		registertest.WantCreate(t, a, cell, "again", false)
	}
	testutil.Eventually(t, "the old scratch cell to be removed", func() bool {
		_, found, err := b.Read(t.Context(), "scratch/1")
		return err == nil && !found
	})
	for cell, value := range map[string]string{"scratch/b": "lb2", "scratch/2": "lb1", "round/1": "lb1"} {
		registertest.WantValue(t, b, cell, value)
	}
}

func TestScratchCellsDoNotPileUpOnAShare(t *testing.T) {
	dir := t.TempDir()
	sweeps(t, fileClient(t, dir), fileClient(t, dir))
}
