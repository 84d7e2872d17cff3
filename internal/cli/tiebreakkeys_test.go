package cli

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

// authorize runs the line for some nodes, and returns the authorized_keys of a home directory.
func authorize(t *testing.T, home string, nodes ...api.TiebreakLogin) string {
	t.Helper()
	line, err := authorizeLine("", nodes) // without a user, the line goes to $HOME
	testutil.Must(t, err)
	sh := exec.Command("sh", "-c", line)
	sh.Env = append(os.Environ(), "HOME="+home)
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("sh -c %q failed: %v: %s", line, err, out)
	}
	keys, err := os.ReadFile(filepath.Join(home, ".ssh/authorized_keys"))
	testutil.Must(t, err)
	return string(keys)
}

func TestRepeatedSetupAddsNoKeyTwice(t *testing.T) {
	home := t.TempDir()
	lb1, lb2 := api.TiebreakLogin{Name: "lb1", Refused: bytes.Repeat([]byte{0xfb}, 32)}, api.TiebreakLogin{Name: "lb2", Refused: make([]byte, 32)}
	authorize(t, home, lb1)
	authorize(t, home, lb1, lb2)
	if keys := authorize(t, home, lb1, lb2); strings.Count(keys, "raftvip@lb1\n") != 1 || strings.Count(keys, "raftvip@lb2\n") != 1 {
		t.Errorf("authorized_keys has %q; want one line for each node", keys)
	}
}

func TestKeyThatIsCommentedOutIsAddedAgain(t *testing.T) {
	for _, comment := range []string{"#", " # ", "# removed: "} {
		home, lb1 := t.TempDir(), api.TiebreakLogin{Name: "lb1", Refused: bytes.Repeat([]byte{0xfb}, 32)}
		active := strings.TrimLeft(authorize(t, home, lb1), "\n")
		testutil.WriteFile(t, filepath.Join(home, ".ssh/authorized_keys"), comment+active, 0o600)
		if keys, want := authorize(t, home, lb1), comment+active+"\n"+active; keys != want {
			t.Errorf("authorized_keys has %q; want %q", keys, want)
		}
	}
}
