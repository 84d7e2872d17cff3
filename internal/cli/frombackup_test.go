package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestBackupCutShortIsAnErrorWithARemedy(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lb.backup")
	onTerminal(t, func(s *terminal) { s.run(s.n1, "backup "+path) })
	_, err := readBackup(path)
	testutil.Must(t, err)
	whole, err := os.ReadFile(path)
	testutil.Must(t, err)
	for length := range whole {
		testutil.Must(t, os.WriteFile(path, whole[:length], 0o600))
		if _, err := readBackup(path); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(api.HintOf(err), "copy the whole file") {
			t.Fatalf("cut at %d of %d: got %v with the hint %q", length, len(whole), err, api.HintOf(err))
		}
	}
}
