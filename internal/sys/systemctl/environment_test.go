package systemctl

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestEnvironmentOfAUnit(t *testing.T) {
	file := testutil.WriteFile(t, filepath.Join(t.TempDir(), "defaults"), `#A=comment
 B = two words
C="a \"b\" \n"
D='\$'
E=one\
line
F=
`, 0o600)
	// systemd reads neither a directory nor a hidden file for a wildcard.
	testutil.Must(t, os.Mkdir(file+".old", 0o755))
	testutil.WriteFile(t, filepath.Join(filepath.Dir(file), ".hidden"), "G=1\n", 0o600)
	wildcard := "EnvironmentFiles=" + filepath.Dir(file) + "/* (ignore_errors=yes)"
	want := []string{"PATH=/bin", "A=a $b", "B=two words", `C=a "b" \n`, `D=\$`, "E=oneline", "F="}
	for _, unit := range []string{"LoadState=not-found", "EnvironmentFiles=/missing (ignore_errors=yes)\nEnvironmentFiles=" + file + " (ignore_errors=no)", wildcard} {
		got, err := environmentOf(unit+"\n"+`Environment=PATH=/bin "A=a \$b"`, file)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", unit, got, err)
		}
	}
}
