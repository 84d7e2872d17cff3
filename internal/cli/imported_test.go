package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestImportDropsOnlyTheByteOrderMark(t *testing.T) {
	const text = "vrrp_instance A { # caf\xe9\r\n}\r\n"
	dir := t.TempDir()
	from, to := testutil.WriteFile(t, filepath.Join(dir, "old"), "\ufeff"+text, 0o600), filepath.Join(dir, "new")
	testutil.Must(t, writeImported(from, to, "raft {\n}\n"))
	const want = "raft {\n}\n\n" + text
	if got, err := os.ReadFile(to); err != nil || string(got) != want {
		t.Errorf("the new file has %q, %v; want %q", got, err, want)
	}
}
