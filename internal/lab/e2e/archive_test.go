package e2e

import (
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

const sourceRoot = "../../.."

// sourceArchive returns a copy of the source without its history, as a user unpacks it.
func sourceArchive(t *testing.T) string {
	t.Helper()
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	mustRun(t, exec.Command("tar", "-C", sourceRoot, "--create", "--exclude=./.git", "--exclude=./bin", "--file", archive, "."))
	mustRun(t, exec.Command("tar", "-C", dir, "--extract", "--file", archive))
	return dir
}

func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

func TestSourceArchiveHasAVersionAndADate(t *testing.T) {
	dir, date := sourceArchive(t), time.Date(2026, time.March, 4, 5, 6, 7, 0, time.UTC)
	must(t, os.Chtimes(filepath.Join(dir, "go.mod"), date, date))
	file := filepath.Join(dir, "internal/sys/buildinfo/buildinfo.go")
	source := string(get[[]byte](t)(os.ReadFile(file)))

	// Every form is tried, so that a release is not the first to show its own.
	for _, tt := range []struct{ release, want string }{
		{"1.2.0-dev", "1.2.0~dev.20260304050607"},
		{"1.2.0-rc.1", "1.2.0~rc.1"},
		{"1.2.0-rc.2-dev", "1.2.0~rc.2~dev.20260304050607"},
		{"1.2.0", "1.2.0"},
	} {
		must(t, os.WriteFile(file, []byte(strings.ReplaceAll(source, strconv.Quote(buildinfo.Version), strconv.Quote(tt.release))), 0o600))
		cmd := exec.Command("make", "--no-print-directory", "-C", dir, "--eval", "show: ; @echo $(PACKAGE_VERSION) $(SOURCE_DATE_EPOCH)", "show")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // an outer make exports both
		if got, want := mustRun(t, cmd), fmt.Sprintln(tt.want, date.Unix()); got != want {
			t.Errorf("the version and the date of %s are %q, want %q", tt.release, got, want)
		}
	}
}

// Debian's Go has no LICENSE in its root.
func TestPackageHasAllLicencesWithDebiansGo(t *testing.T) {
	tools, dir := t.TempDir(), t.TempDir()
	wrapper := fmt.Sprintf("#!/bin/sh\n[ \"$*\" != 'env GOROOT' ] || exec echo '%s'\nexec '%s' \"$@\"\n", tools, get[string](t)(exec.LookPath("go")))
	must(t, os.WriteFile(filepath.Join(tools, "go"), []byte(wrapper), 0o700))
	cmd := exec.Command("deploy/package/doc.sh", "raftvip", dir)
	cmd.Dir = sourceRoot
	cmd.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "PACKAGE_VERSION=1.0", "MAINTAINER=nobody", "SOURCE_DATE_EPOCH=0")
	mustRun(t, cmd)

	file := get[*os.File](t)(os.Open(filepath.Join(dir, "licenses.gz")))
	defer file.Close()
	text := string(get[[]byte](t)(io.ReadAll(get[*gzip.Reader](t)(gzip.NewReader(file)))))
	for _, want := range []string{"=== Go\n\nCopyright 2009 The Go Authors.", "=== github.com/hashicorp/raft v", "Mozilla Public License"} {
		if !strings.Contains(text, want) {
			t.Errorf("the licences lack %q", want)
		}
	}
}
