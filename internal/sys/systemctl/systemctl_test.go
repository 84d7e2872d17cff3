package systemctl

import (
	"path/filepath"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestKeptEnvironmentOutlastsAChangeOfThePath(t *testing.T) {
	dir := t.TempDir()
	testutil.WriteFile(t, filepath.Join(dir, "systemctl"), "#!/bin/sh\necho \"$PATH\"\n", 0o755)
	t.Setenv("PATH", dir)
	ctx := KeepEnvironment(t.Context())
	t.Setenv("PATH", "$PATH:/opt/bin")
	if got, err := Run(ctx); got != dir || err != nil {
		t.Errorf("systemctl has the PATH %q, want %q: %v", got, dir, err)
	}
}
